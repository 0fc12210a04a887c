import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { TestProject } from 'vitest/node';
import { type Gateway, launchGateway } from './gateway.ts';

declare module 'vitest' {
  export interface ProvidedContext {
    s3Broker?: string;
  }
}

/**
 * Provides one S3 server for the whole test run. The main process owns it, because teardown is guaranteed
 * there. The server starts when a test file first asks for it, so a run without S3 tests has no overhead.
 */
export default async function setup(project: TestProject): Promise<(() => Promise<void>) | undefined> {
  // Every project inherits this file from the root project, along with the values that the root provides.
  if (!project.isRootProject()) return undefined;
  let gateway: Promise<Gateway> | undefined;
  const broker = createServer((_request, response) => {
    gateway ??= launchGateway();
    gateway.then(
      ({ connection }) => response.end(JSON.stringify(connection)),
      (error: Error) => response.writeHead(500).end(error.message),
    );
  });
  await once(broker.listen(0, '127.0.0.1'), 'listening');
  project.provide('s3Broker', `http://127.0.0.1:${(broker.address() as AddressInfo).port}`);

  return async () => {
    broker.close();
    broker.closeAllConnections();
    await gateway?.then(
      ({ stop }) => stop(),
      () => undefined,
    );
  };
}
