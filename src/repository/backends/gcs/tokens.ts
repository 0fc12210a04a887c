import type { Readable } from 'node:stream';
import type { StorageOptions } from '@google-cloud/storage';
import { parseJson } from '../../../core/codec/json.ts';
import { readCredentialReply } from '../../../system/input.ts';

/** Makes Google's library ask for tokens as streams, because it would read a reply of any size. */
export const LIMIT_TOKEN_REPLIES: NonNullable<StorageOptions['clientOptions']> = {
  transporterOptions: {
    async adapter(config, send) {
      // The caller of an upload reads the stream itself.
      if (config.responseType === 'stream') return await send(config);
      const response = await send({ ...config, responseType: 'stream' });
      const text = (await readCredentialReply(response.data as Readable)).toString();
      const data = config.responseType === 'text' ? text : parseIfJson(text);
      return { ...response, config, data: data as never };
    },
  },
};

/** The library expects any other reply as text, such as the error page of a proxy. */
function parseIfJson(text: string): unknown {
  try {
    return parseJson(text);
  } catch {
    return text;
  }
}
