// This module is preloaded while a release's fixtures are recorded, so that journals and locks do not contain
// the real user name or host name.
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

const user = { ...os.userInfo(), username: 'operator' };
os.hostname = () => 'example';
os.userInfo = () => user;
syncBuiltinESMExports();
