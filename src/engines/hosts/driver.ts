import type { Writable } from 'node:stream';

/** A server on another machine: a Restate server, or a member of etcd or ZooKeeper. */
export interface HostedServer {
  readonly name: string;
  readonly address: string;
  /** Set if the directory is known. It is a path on the server's machine. */
  readonly dataDir?: string;
  /** Set if Docker runs the server under a different name. */
  readonly container?: string;
  /** Set if the server's pod has a different name. */
  readonly pod?: string;
  /** Set if the server has its own systemd unit. */
  readonly unit?: string;
  /** Set if ssh reaches the server's machine under another name than the one in `address`. */
  readonly host?: string;
  /** The directories that must outlive a stop. In a container, each of them must be on a volume. */
  readonly lastingDirs?: readonly string[];
}

/**
 * `stopped` means that no process of the server exists, and that none will be started until `start` is
 * called.
 */
export type ServerState = 'running' | 'stopped';

export type StopMode = 'in order' | 'at once';

/** Connects a script to data that is binary, or too large to hold in memory. */
export interface Streams {
  /** A file on this machine. The script must read exactly its size, because the input may never end. */
  readonly inputFile?: string;
  /** Receives the script's output. The driver does not end it. */
  readonly output?: Writable;
}

/**
 * Talks to the system that runs a server, such as systemd or Kubernetes. Every call is idempotent and may
 * throw `PortError`. The failure is `unavailable` only if that system could not be reached.
 */
export interface HostDriver {
  /** For messages, such as `systemd over ssh`. */
  readonly name: string;
  /**
   * Throws if the system does not know the server, because an unknown server is not evidence of a stopped
   * one.
   */
  state(server: HostedServer): Promise<ServerState>;
  /** Asks the system to stop the server. The caller confirms the result with `state`. */
  stop(server: HostedServer, how: StopMode): Promise<void>;
  start(server: HostedServer): Promise<void>;
  /**
   * Runs a POSIX shell script with access to the server's directory, whether or not the server runs. Returns
   * its output.
   */
  runScript(server: HostedServer, script: string): Promise<string>;
  /** Throws if the driver can detect, without changing anything, that a recovery of this server would fail. */
  check?(server: HostedServer): Promise<void>;
  /** Explains how to start the server by hand, if that needs more than the system's usual command. */
  explainStart?(server: HostedServer): string;
  /** Asks why a server that was started does not answer. */
  diagnose?(server: HostedServer): Promise<Diagnosis>;
}

/** A driver that can also replace a member of a MetaStore. */
export interface MemberDriver extends HostDriver {
  /** Set if scripts see the programs of an image, which may also run on this machine. */
  readonly sharesPrograms?: true;
  /** Like `runScript`, but with the script's input or output connected to this machine. */
  transfer(server: HostedServer, script: string, streams: Streams): Promise<void>;
  describe(server: HostedServer): Promise<Service>;
  /** Does the work of `stop(server, 'at once')` and `state` in one round trip. */
  kill?(server: HostedServer): Promise<ServerState>;
  /**
   * Starts the server now and at every boot. It does not wait, because a member becomes ready only when a
   * majority has started.
   */
  enable(server: HostedServer): Promise<void>;
}

/** How the system runs a server. The environments may hold secrets, so they are never printed or stored. */
export interface Service {
  /** For messages, such as `the unit etcd`. */
  readonly label: string;
  /** The commands with which the system would start the server next. */
  readonly configured: readonly Invocation[];
  /** The server's processes, if the system can list them. */
  readonly running: readonly Invocation[];
  /** Present if the system reports it together with the rest. */
  readonly state?: ServerState;
  /** `false` if the server would not start after a reboot. */
  readonly isEnabled?: boolean;
  /** A container's restart policy, if that does not start it at boot. `enable` does not change it. */
  readonly restartPolicy?: string;
}

export interface Invocation {
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  /** A name or a uid. */
  readonly user?: string;
}

export interface Diagnosis {
  /** The server has exited, and the system will not start it again. */
  readonly isDown: boolean;
  /** The last lines that the server logged since it was started. */
  readonly log: string;
}

/** The time in which a server persists its state before it is killed. */
export const GRACE_SECONDS = 60;
