import { readFile } from 'node:fs/promises';

/**
 * Returns the `sh` blocks of a page in docs/. A line that ends with `# exits with N` is rewritten to fail
 * unless its command exits with N. Blocks marked `shell` are left out.
 */
export async function readShellBlocks(page: string): Promise<string[]> {
  const text = await readFile(new URL(`../../docs/${page}`, import.meta.url), 'utf8');
  return [...text.matchAll(/^```sh\n([\s\S]*?)^```/gm)].map(([, block = '']) =>
    block.replace(/^(.+?) +# exits with (\d+)$/gm, 'code=0; $1 || code=$$?; [ $$code = $2 ]'),
  );
}
