import { listOf } from '../../text.ts';
import type { ApplicationSettings } from '../application/applicationSettings.ts';

/** Decides whether a node's version of Restate can load the data of a backup. */

/** The requirements of a backup for the nodes that load it. */
export interface Requirements {
  /** The versions of the old nodes. Empty if the backup does not record them. */
  readonly versions: readonly string[];
  readonly features: readonly string[];
  /** The deployments are stored in the compact encoding, which Restate 1.8 introduced. */
  readonly hasCompactSchema: boolean;
  /** The saved settings of the old nodes. */
  readonly settings?: ApplicationSettings | undefined;
}

/** The facts that a node reveals before it has joined a cluster. Only a member reports its exact version. */
export interface Capabilities {
  /** The highest version of the node-to-node protocol that it knows. */
  readonly protocol: number;
  /** The cluster features that it knows. */
  readonly features: readonly string[];
}

export interface Candidate {
  readonly name: string;
  readonly version?: string | undefined;
  readonly capabilities?: Capabilities | undefined;
}

/** Minor releases are numbered so that 1.8 is 1008. */
const MINORS = 1_000;
const RELEASE_1_8 = 1_008;
/** Restate 1.8 was the first release to know a later protocol. */
const PROTOCOL_OF_1_7 = 3;

/** With one of these options, Restate 1.8 writes data that 1.7 cannot read. */
const IRREVERSIBLE_OPTIONS = [
  'experimental-enable-inconsistent-state-mutation-cleanup',
  'experimental-enable-invocation-source-ingestion',
  'experimental-enable-schema-bilrost-encoding',
];
/** Restate 1.8 migrates every partition to vqueues, and a downgrade does not revert that. */
export const DOWNGRADE_OPTION = 'experimental-enable-vqueues';

function parseRelease(version: string): number | undefined {
  const [, major, minor] = /^v?(\d+)\.(\d+)/.exec(version) ?? [];
  return minor === undefined ? undefined : Number(major) * MINORS + Number(minor);
}

function formatRelease(release: number): string {
  return `${Math.floor(release / MINORS)}.${release % MINORS}`;
}

/** A node that was lost before an upgrade stays listed with its old version, so the newest version counts. */
function findRelease({ versions }: Pick<Requirements, 'versions'>): number | undefined {
  const releases = versions.flatMap((version) => parseRelease(version) ?? []);
  return releases.length === 0 ? undefined : Math.max(...releases);
}

interface Range {
  readonly least: number;
  readonly most: number;
  readonly text: string;
}

function findRange({ version, capabilities }: Candidate): Range | undefined {
  const release = parseRelease(version ?? '');
  if (release !== undefined) return { least: release, most: release, text: `${version}` };
  if (capabilities === undefined) return undefined;
  return capabilities.protocol > PROTOCOL_OF_1_7
    ? { least: RELEASE_1_8, most: Infinity, text: '1.8 or later' }
    : { least: 0, most: RELEASE_1_8 - 1, text: '1.7 or earlier' };
}

function isTooOldFor18(version: string): boolean {
  return !/^v?1\.7\.([3-9]|\d\d)/.test(version);
}

export function isDowngradeFrom18(needed: Requirements, node: Candidate): boolean {
  return findRelease(needed) === RELEASE_1_8 && (findRange(node)?.most ?? Infinity) < RELEASE_1_8;
}

export function hasIngestionApi(needed: Pick<Requirements, 'versions'>): boolean {
  return (findRelease(needed) ?? 0) >= RELEASE_1_8;
}

function findDowngradeObstacle(needed: Requirements, node: Candidate): string | undefined {
  if (!isDowngradeFrom18(needed, node)) return undefined;
  const used = IRREVERSIBLE_OPTIONS.find((option) => needed.settings?.[option]?.includes('true'));
  if (used !== undefined) return `the old nodes had \`${used}\``;
  return node.version !== undefined && isTooOldFor18(node.version)
    ? 'a downgrade needs 1.7.3 or later'
    : undefined;
}

function findReason(needed: Requirements, node: Candidate): string | undefined {
  const [release, range] = [findRelease(needed), findRange(node)];
  if (range === undefined) return undefined;
  const runs = `Restate ${range.text}`;
  if (needed.hasCompactSchema && range.most < RELEASE_1_8)
    return `${runs} cannot read the compact encoding in which the backup stores its deployments`;
  if (release !== undefined && (range.least > release + 1 || range.most < release - 1))
    return (
      `${runs} cannot load the data of Restate ${formatRelease(release)}, ` +
      'because Restate does not allow skipping a minor version'
    );
  if (release === RELEASE_1_8 - 1 && range.least >= RELEASE_1_8 && needed.versions.every(isTooOldFor18))
    return `${runs} cannot load the data of Restate ${needed.versions.join(', ')}, because it needs 1.7.3 or later`;
  const obstacle = findDowngradeObstacle(needed, node);
  if (obstacle !== undefined) return `${runs} cannot load the data of Restate 1.8, because ${obstacle}`;
  const unknown = needed.features.filter((name) => node.capabilities?.features.includes(name) === false);
  return unknown.length === 0
    ? undefined
    : `${runs} lacks these features of the backup: ${unknown.join(', ')}`;
}

/** One problem for each reason why some of the nodes cannot load the backup. */
export function findIncompatibilities(needed: Requirements, nodes: readonly Candidate[]): string[] {
  const reasons = nodes.map((node) => findReason(needed, node));
  const release = findRelease(needed);
  const wanted =
    release === undefined ? 'the old cluster’s version of Restate' : `Restate ${formatRelease(release)}`;
  return [...new Set(reasons)].flatMap((reason) => {
    const names = nodes.filter((_, index) => reasons[index] === reason).map(({ name }) => name);
    return reason === undefined ? [] : `${reason}. Run ${wanted} on ${names.join(', ')}.`;
  });
}

/**
 * A standby must not be older than production. An older node can apply a newer record differently without
 * reporting an error.
 */
export function findOlderNodes(needed: Requirements, nodes: readonly Candidate[]): string | undefined {
  const release = findRelease(needed) ?? 0;
  const older = nodes.filter((node) => (findRange(node)?.most ?? release) < release).map(({ name }) => name);
  if (older.length === 0) return undefined;
  return (
    `Production runs Restate ${formatRelease(release)}, and these nodes of the standby may apply its records ` +
    `incorrectly with an earlier version: ${older.join(', ')}. Upgrade them.`
  );
}

/** Whether Restate 1.7 or earlier may have written the backup, or may load it. */
export function involvesRelease17(needed: Requirements, nodes: readonly Candidate[]): boolean {
  const written = needed.versions.map((version) => parseRelease(version) ?? 0);
  const loading = nodes.map((node) => findRange(node)?.least ?? findRelease(needed) ?? 0);
  return written.length === 0 || Math.min(...written, ...loading) < RELEASE_1_8;
}

/**
 * A cut is proven by what its records say. A later release may have commands that send messages or change
 * deployments, and they would be skipped like any other command that does not matter to a cut.
 */
export function describeUnknownRelease(versions: readonly string[]): string | undefined {
  const unknown = [...new Set(versions)].filter(
    (version) => (parseRelease(version) ?? Infinity) > RELEASE_1_8,
  );
  if (unknown.length === 0) return undefined;
  return (
    `vlog-dr does not know the records of Restate ${unknown.join(', ')}, so it cannot prove that a cut of ` +
    'them is consistent.'
  );
}

/** Returns the assumptions about the versions that cannot be checked. */
export function listVersionAssumptions(needed: Requirements, nodes: readonly Candidate[]): string[] {
  const release = findRelease(needed);
  if (release === undefined)
    return [
      'The new nodes run the same version of Restate as the old ones. ' +
        'The backup does not record that version.',
    ];
  if (nodes.every((node) => (findRange(node)?.most ?? release) >= release)) return [];
  const isChecked = release === RELEASE_1_8 && needed.settings !== undefined;
  return listOf(
    isChecked
      ? 'No option that prevents a downgrade was turned on and off again. The last saved settings have none.'
      : 'The old cluster used no feature that prevents a downgrade. ' +
          `It ran Restate ${formatRelease(release)}, and the new nodes run an earlier version.`,
    release === RELEASE_1_8 &&
      `The new nodes have \`${DOWNGRADE_OPTION}\`, which a downgrade from Restate 1.8 requires. ` +
        'The run checks that before it loads any data.',
  );
}
