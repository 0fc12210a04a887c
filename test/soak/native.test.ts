import { describeWith } from '../support/programs.ts';
import { NativeSite } from '../support/soak/nativeSite.ts';
import { defineSoak } from '../support/soak/soak.ts';

describeWith(['s3', 'etcd', 'etcdctl'], 'a native cluster', () => defineSoak(NativeSite.start));
