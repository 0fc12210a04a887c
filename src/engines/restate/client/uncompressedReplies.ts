import { Metadata, type MetadataValue } from '@grpc/grpc-js';

/**
 * The headers of a gRPC call whose replies the node must not compress. A node gzips every reply, however
 * small, on the threads that serve the application, and decompressing it costs this process several hand-offs
 * between threads. grpc-js has no option for this: it always sets `grpc-accept-encoding` on a clone of the
 * caller's headers.
 */
export class UncompressedReplies extends Metadata {
  override set(key: string, value: MetadataValue): void {
    super.set(key, key === 'grpc-accept-encoding' ? 'identity' : value);
  }

  override clone(): Metadata {
    const copy = new UncompressedReplies(this.getOptions());
    copy.merge(this);
    return copy;
  }
}
