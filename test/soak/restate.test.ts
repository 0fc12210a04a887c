import { describeWith } from '../support/programs.ts';
import { RestateSite } from '../support/soak/restateSite.ts';
import { defineSoak } from '../support/soak/soak.ts';

describeWith('s3', 'a Restate cluster with a standby', () => defineSoak(RestateSite.start));
