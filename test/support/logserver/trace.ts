/** The activity of a LogServer as traced by `strace -f`, in the order in which the system calls returned. */
export interface Trace {
  /**
   * The replies to requests, each with the number of commits that were complete when it was written to its
   * socket.
   */
  readonly replies: readonly { readonly text: string; readonly commits: number }[];
  /**
   * The replies that were written while the store had unflushed data, or before its root page was durable.
   */
  readonly unflushed: readonly string[];
}

/** Status 200, in a response or as two bytes before the JSON of a reply on a call stream. */
const REPLY = /HTTP\/1\.1 200|\\0\\310\{/;
const TAIL = /localTail\\":\\"(\d+)/;

interface Call {
  readonly name: string;
  readonly args: string;
}

/**
 * An LMDB commit writes pages to the data file, calls `fdatasync`, and then writes the root page through a
 * descriptor that was opened with O_DSYNC. The server must not reply between the first page and the root
 * page. A commit to the journal is one write, which counts only if its descriptor was opened with O_DSYNC.
 */
export function readTrace(text: string): Trace {
  const data = new Set<string>();
  const durable = new Set<string>();
  const journal = new Set<string>();
  const replies: { text: string; commits: number }[] = [];
  let commits = 0;
  let journaled: number | undefined;
  const unflushed: string[] = [];
  let dirty: 'clean' | 'written' | 'flushed' = 'clean';
  for (const { name, args } of endedCalls(text)) {
    const fd = /^\d+/.exec(args)?.[0] ?? '';
    const opened = / = (\d+)$/.exec(args)?.[1] ?? '';
    if (name === 'openat' && /append\.journal".*O_DSYNC/.test(args)) journal.add(opened);
    else if (name === 'pwrite64' && journal.has(fd)) {
      commits += 1;
      journaled = Number(TAIL.exec(args)?.[1]);
    } else if (name === 'openat' && args.includes('data.mdb"')) {
      if (args.includes('O_DSYNC')) durable.add(opened);
      // Ignore descriptors that are opened for appending. They are used only to extend the file with
      // unreferenced zeros.
      else if (!args.includes('O_APPEND')) data.add(opened);
    } else if (name === 'fdatasync' && data.has(fd) && dirty === 'written') dirty = 'flushed';
    else if (name.includes('write') && durable.has(fd)) {
      if (dirty !== 'flushed') continue;
      dirty = 'clean';
      journaled = undefined;
      commits += 1;
    } else if (name.includes('write') && data.has(fd)) dirty = 'written';
    else if (name.includes('write') && REPLY.test(args)) {
      replies.push({ text: args, commits });
      const isAhead = journaled !== undefined && Number(TAIL.exec(args)?.[1]) !== journaled;
      if (dirty !== 'clean' || isAhead) unflushed.push(args);
    }
  }
  return { replies, unflushed };
}

/**
 * If another thread interrupts a call, strace lists the call in two pieces, `unfinished` and `resumed`. This
 * function joins them.
 */
function* endedCalls(text: string): Iterable<Call> {
  const begun = new Map<string, Call>();
  for (const line of text.split('\n')) {
    const [, pid = '', rest = ''] = /^(\d+)\s+(.*)$/.exec(line) ?? [];
    const started = /^(\w+)\((.*)$/.exec(rest);
    const resumed = /^<\.\.\. (\w+) resumed>(.*)$/.exec(rest);
    if (started) {
      const call = { name: started[1] ?? '', args: started[2] ?? '' };
      if (call.args.endsWith('<unfinished ...>')) begun.set(pid, call);
      else yield call;
    } else if (resumed) {
      const call = begun.get(pid);
      begun.delete(pid);
      if (call) yield { name: call.name, args: call.args.replace('<unfinished ...>', resumed[2] ?? '') };
    }
  }
}
