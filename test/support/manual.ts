import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

/**
 * Returns the `sh` blocks of a page in docs/. A line that ends with `# exits with N` is rewritten to fail
 * unless its command exits with N. Blocks marked `shell` are left out.
 */
export async function readShellBlocks(
  page: string,
  checkout = join(import.meta.dirname, '../..'),
): Promise<string[]> {
  const text = await readFile(join(checkout, 'docs', page), 'utf8');
  return [...text.matchAll(/^```sh\n([\s\S]*?)^```/gm)].map(([, block = '']) =>
    block.replace(/^(.+?) +# exits with (\d+)$/gm, 'code=0; $1 || code=$$?; [ $$code = $2 ]'),
  );
}
