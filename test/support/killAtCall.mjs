// Load this with `node --import`. It kills the process with SIGKILL at the first response of the Nth group of
// requests, where N is TEST_KILL_AT_CALL. A group is a run of consecutive responses for the same method and
// path.
//
// At that point, the group's requests to the other servers may be complete, in progress or not yet sent.
import { subscribe } from 'node:diagnostics_channel';

const last = Number(process.env.TEST_KILL_AT_CALL);
let [kinds, latest] = [0, ''];

// Undici publishes to this diagnostics channel even when it is bundled.
subscribe('undici:request:headers', ({ request }) => {
  const kind = `${request.method} ${request.path.split('?')[0]}`;
  if (kind === latest) return;
  latest = kind;
  kinds += 1;
  if (kinds === last) process.kill(process.pid, 'SIGKILL');
});
