// Preloaded while a release is recorded, so that journals and locks do not name the person or machine that recorded it.
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

const user = { ...os.userInfo(), username: 'operator' };
os.hostname = () => 'example';
os.userInfo = () => user;
syncBuiltinESMExports();
