import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import type { CliSandbox } from '../cli.ts';
import { makeCertificates } from '../etcdTls.ts';
import { directoryForTest } from '../loopback.ts';
import { takeTurns } from '../rotation.ts';
import {
  editHttp,
  editZooKeeper,
  failZooKeeper,
  replyGrpc,
  replyHttp,
  type StartProxy,
  terminateTls,
} from './proxies.ts';

/** A bad answer, and the words that name its cause. Without them, the answer must make no difference.
 * `checks` is given if only some of them make the spoiled request.
 */
type Cell = readonly [proxy: StartProxy, cause?: RegExp, checks?: readonly string[]];

const CHECKS = ['assess', 'doctor', 'guide'];

const addField = editHttp((text) => text.replaceAll(/^\{"/gm, '{"novel":1,"'));

/** An HTTP proxy, such as an ingress, gives these answers before any service. */
const FROM_A_GATEWAY: Record<string, Cell> = {
  'a demand for a login': [replyHttp(401, 'Unauthorized'), /401|credentials/],
  'a denied login': [replyHttp(403, 'Forbidden'), /403|credentials/],
  'an unknown path': [replyHttp(404, 'page not found'), /404|page not found/],
  'a login page': [replyHttp(200, '<html>Sign in</html>'), /cannot (parse|be read)|not from|not a/],
};

const s3Error = (code: string) => `<Error><Code>${code}</Code><Message>${code}</Message></Error>`;
const etcdError = (code: number, message: string) => ({ error: message, code, message });
/** The member reports its status as usual, but fails every read and write. */
const failEtcdKeys = (status: number, error: object) =>
  editHttp((text, path) => (path.startsWith('/v3/kv/') ? [status, error] : text));

/** The answers of each protocol. Every service is also tried with expired certificates. */
export const ANSWERS = {
  etcd: {
    ...FROM_A_GATEWAY,
    'a retriable error': [
      failEtcdKeys(429, etcdError(8, 'etcdserver: too many requests')),
      /too many requests/,
    ],
    'a new error code': [replyHttp(500, etcdError(99, 'etcdserver: novel failure')), /novel failure/],
    'a new error code for keys': [
      failEtcdKeys(500, etcdError(99, 'etcdserver: novel failure')),
      /novel failure/,
    ],
    'a new field': [addField],
    'an unused field out of range': [editHttp((text) => text.replace(/"dbSize":"\d+"/, '"dbSize":"-1"'))],
    'a field out of range': [
      editHttp((text) => text.replace(/"revision":"\d+"/, '"revision":"-1"')),
      /cannot parse/,
    ],
  },
  zookeeper: {
    'a demand for a login': [failZooKeeper(-124), /demands a login/],
    'a denied login': [failZooKeeper(-102), /NO_AUTH/],
    'an unknown call': [failZooKeeper(-6), /UNIMPLEMENTED/],
    'a retriable error': [failZooKeeper(-127), /throttling/],
    'a new error code': [failZooKeeper(-199), /unknown error code -199/],
    'a new field': [editZooKeeper({ status: (text) => `${text}Novel: 1\n` })],
    'a field out of range': [editZooKeeper({ status: (text) => text.replace(/Mode: \w+/, 'Mode: witness') })],
    'a truncated reply': [editZooKeeper({ reply: (bytes) => bytes.subarray(0, 17) }), /cannot decode/],
  },
  logServer: {
    ...FROM_A_GATEWAY,
    'a retriable error': [
      replyHttp(503, { error: { code: 'unavailable', message: 'it is busy' } }),
      /it is busy/,
    ],
    'a new error code': [
      replyHttp(500, { error: { code: 'novel', message: 'novel failure' } }),
      /novel failure/,
    ],
    'a new field': [
      editHttp((text) => text.replaceAll('"storeId":', '"novel":1,"storeId":')),
      /cannot be read/,
    ],
    'a field out of range': [
      editHttp((text) => text.replaceAll(/"number":\d/g, '"number":-')),
      /cannot be read/,
    ],
  },
  metaStoreServer: {
    ...FROM_A_GATEWAY,
    'a retriable error': [
      replyHttp(503, { error: { failure: 'unavailable', message: 'it is busy' } }),
      /it is busy/,
    ],
    'a new error code': [
      replyHttp(500, { error: { failure: 'novel', message: 'novel failure' } }),
      /novel failure/,
    ],
    'a field out of range': [
      editHttp((text) => text.replaceAll(/"version":\d+/g, '"version":-1')),
      /version/,
    ],
  },
  s3: {
    'a demand for a login': [replyHttp(401, s3Error('Unauthorized')), /401|Unauthorized/],
    'a denied login': [replyHttp(403, s3Error('AccessDenied')), /403|AccessDenied/],
    'an unknown path': [replyHttp(404, 'page not found'), /404/],
    'a login page': [replyHttp(200, '<html>Sign in</html>'), /not from an S3/],
    'a retriable error': [replyHttp(503, s3Error('ServiceUnavailable')), /503/],
    'a new error code': [replyHttp(400, s3Error('NovelFailure')), /NovelFailure/],
    'a new field': [editHttp((text) => text.replace('<IsTruncated>', '<Novel>1</Novel><IsTruncated>'))],
    'a field out of range': [editHttp((text) => text.replaceAll(/<KeyCount>\d+/g, '<KeyCount>-1'))],
  },
  restateNode: {
    'a demand for a login': [replyGrpc(16, 'no token'), /no token/],
    'a denied login': [replyGrpc(7, 'wrong token'), /wrong token/],
    'an unknown path': [replyGrpc(12, 'no such service'), /no such service/],
    'a retriable error': [replyGrpc(8, 'too many calls'), /too many calls/],
    'a new error code': [replyGrpc(99, 'novel failure'), /novel failure/],
  },
  restateAdmin: {
    ...FROM_A_GATEWAY,
    'a retriable error': [replyHttp(503, { message: 'it is busy' }), /503/],
    'a new error code': [
      editHttp((text, path) => (path === '/version' ? text : [599, { message: 'novel failure' }])),
      /novel failure/,
    ],
    'a new field': [addField],
    'a field out of range': [
      editHttp((text) => text.replace(/^\{"rows":.*/s, '{"rows":-1}')),
      /rows/,
      ['doctor'],
    ],
  },
} satisfies Record<string, Record<string, Cell>>;

/** Statements that a healthy system must never provoke. */
const FALSE_CLAIMS = [
  /\bLOST\b|_LOST\b|(?<![Nn]othing |If it )\b(is|are|was) lost|has no chain|lost its majority|no working majority/,
  /\b(is|are) empty|STARTED_EMPTY|No log is known|holds no |has no (archived|restore point|backup)/,
  /WARN +unreachable:/,
  /BACKUP_MISSING|ARCHIVE_MISSING|Backup +none|none is backed up/,
  /LOGLET_UNSEALABLE|UNDER_REPLICATED|SERVER_UNREACHABLE:|MetaStore does not answer \(|members? .* not answer/,
  /^[Nn]ext: .*(force-new-cluster|rebuild-metastore|--accept-loss|retire|restore --to|empty-nodes)/m,
];

const FALSE_LABEL = /MetaStore \([\w-]+\): lost|Backup: none|[ >]unreachable<\/span>/;

export interface Service {
  readonly answers: Record<string, Cell>;
  sandbox(): CliSandbox;
  /**
   * Edits the configuration so that it reaches the service through `via`, which starts a proxy for an address.
   * `tls` holds the settings for the certificates, if the proxies use TLS.
   */
  route(config, via: (address: string) => Promise<string>, tls: object): Promise<void>;
  /** Whether its client can present a certificate. */
  readonly hasClientCertificate?: boolean;
  /** The checks that may exit with 0, because they say what they have left out. */
  readonly mayPass?: readonly string[];
  /** Commands that depend on the service, with every consent. They must stop, and name the cause. */
  readonly recoveries: readonly string[];
}

/** Defines a test for each bad answer of a service. */
export function testAnswers(service: Service): void {
  const cells = Object.entries(service.answers);
  const sides = service.hasClientCertificate === false ? ['server'] : ['server', 'client'];
  const hasTurn = takeTurns(`answers: ${service.recoveries}`, cells.length + sides.length, 2);
  for (const [name, cell] of cells) test.runIf(hasTurn())(name, () => checkCell(service, cell));
  for (const side of sides)
    test.runIf(hasTurn())(`an expired certificate of the ${side}`, async () => {
      const dir = await directoryForTest();
      const certificates = await makeCertificates(dir, { expired: side });
      const own = { certFile: join(dir, 'client.pem'), keyFile: join(dir, 'client.key') };
      const tls = { caFile: certificates.files.ca, ...(side === 'client' && own) };
      await checkCell(
        service,
        [terminateTls(certificates, side === 'client'), /certificate (has )?expired/],
        tls,
      );
    });
}

async function checkCell(
  service: Service,
  [startProxy, cause, checks = CHECKS]: Cell,
  tls = {},
): Promise<void> {
  const sandbox = service.sandbox();
  const config = parse(await sandbox.text('vlog-dr.yaml'));
  const proxies = new Map<string, string>();
  const via = async (address: string): Promise<string> => {
    if (!proxies.has(address)) {
      const proxy = await startProxy(address);
      onTestFinished(() => proxy.close());
      proxies.set(address, proxy.address);
    }
    return proxies.get(address);
  };
  await service.route(config, via, tls);
  const file = sandbox.file('through-proxies.yaml');
  await writeFile(file, stringify(config));

  const page = join(await directoryForTest(), 'assessment.html');
  const { recoveries } = service;
  for (const command of cause === undefined ? checks : [...checks, ...recoveries]) {
    const { code, stdout, stderr } = await sandbox.run([
      ...command.replace('INTO', sandbox.file('into')).split(' '),
      '--config',
      file,
      ...(command === 'assess' ? ['--html', page] : []),
    ]);
    // The title of a proposed playbook lists every case that it covers.
    const output = `${stdout}\n${stderr}`
      .replaceAll(/\s*\n +/g, ' ')
      .replace(/^Proposed: .*?\(playbook/m, '');
    const label = `${command} exits with ${code}:\n${stdout}${stderr}`;
    if (cause === undefined) {
      expect.soft(code, label).toBe((await sandbox.run(command.split(' '))).code);
      continue;
    }
    if (!service.mayPass?.includes(command)) expect.soft(code, label).not.toBe(0);
    expect.soft(output, label).toMatch(cause);
    for (const claim of FALSE_CLAIMS) expect.soft(output, label).not.toMatch(claim);
    if (command === 'assess')
      expect.soft(FALSE_LABEL.exec(await readFile(page, 'utf8'))?.[0]).toBeUndefined();
  }
}

/** Without `localRunDir`, the members need no certificates of their own in the configuration. */
export const routeEtcd: Service['route'] = async ({ metaStore }, via, tls) => {
  for (const member of metaStore.members) member.clientUrl = await via(member.clientUrl);
  Object.assign(metaStore, tls, { endpoints: metaStore.members.map(({ clientUrl }) => clientUrl) });
  if ('caFile' in tls) delete metaStore.localRunDir;
};
