import { Agent } from 'undici';

/**
 * `node download.js BODY URL…` posts the body to all URLs concurrently, discards the responses and prints
 * their total size. Benchmarks use its run time as a lower bound, so it loads no other code.
 */
const [, , request = '', ...urls] = process.argv;
const agent = new Agent();
const sizes = await Promise.all(
  urls.map(async (url) => {
    const { origin, pathname } = new URL(url);
    const headers = { 'content-type': 'application/json' };
    const { statusCode, body } = await agent.request({
      origin,
      path: pathname,
      method: 'POST',
      headers,
      body: request,
    });
    if (statusCode !== 200) throw new Error(`${url} answered ${statusCode}: ${await body.text()}`);
    let bytes = 0;
    for await (const chunk of body) bytes += (chunk as Buffer).length;
    return bytes;
  }),
);
await agent.close();
process.stdout.write(`${sizes.reduce((sum, bytes) => sum + bytes, 0)}\n`);
