// Load this with `node --import`. It kills the process with SIGKILL as soon as the Nth record of a run's
// journal is durable. The production code has no hook for this.
//
//   - TEST_AT_RECORD is N.
//   - If TEST_AT_RECORD_LIKE is set, only records that contain its text are counted.
//   - If TEST_AT_RECORD_DO is `hold`, the run instead waits until the test writes to file descriptor 3.
//   - If TEST_STALL_READS is set, a run never finishes reading a file whose path contains its text.
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';

const at = Number(process.env.TEST_AT_RECORD);
const isHeld = process.env.TEST_AT_RECORD_DO === 'hold';
const like = process.env.TEST_AT_RECORD_LIKE ?? '';
const stalled = process.env.TEST_STALL_READS;
const { open, readFile } = fs;
let records = 0;
let isRunning = false;

fs.readFile = (path, ...rest) =>
  isRunning && stalled && String(path).includes(stalled) ? new Promise(() => {}) : readFile(path, ...rest);

fs.open = async (path, ...rest) => {
  const file = await open(path, ...rest);
  if (!String(path).endsWith('journal.jsonl')) return file;
  isRunning = true;
  const datasync = file.datasync.bind(file);
  const appendFile = file.appendFile.bind(file);
  let written = '';
  file.appendFile = async (text) => {
    await appendFile(text);
    written = String(text);
  };
  file.datasync = async () => {
    await datasync();
    if (!written.includes(like)) return;
    records += 1;
    if (records !== at) return;
    if (isHeld) await told();
    else process.kill(process.pid, 'SIGKILL');
  };
  return file;
};
syncBuiltinESMExports();

function told() {
  const test = new net.Socket({ fd: 3 });
  test.write('here');
  return new Promise((resolve) => {
    test.once('data', () => {
      test.destroy();
      resolve();
    });
  });
}
