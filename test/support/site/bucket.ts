import {
  CopyObjectCommand,
  CreateBucketCommand,
  DeleteBucketCommand,
  DeleteObjectCommand,
  paginateListObjectsV2,
  type S3Client,
} from '@aws-sdk/client-s3';

/** A bucket as its owner handles it, without vlog-dr. */
export class Bucket {
  readonly name: string;
  readonly #client: S3Client;
  #exists = true;

  constructor(client: S3Client, name: string) {
    this.#client = client;
    this.name = name;
  }

  async create(): Promise<void> {
    if (!this.#exists) await this.#client.send(new CreateBucketCommand({ Bucket: this.name }));
    this.#exists = true;
  }

  async delete(): Promise<void> {
    await this.empty();
    await this.#client.send(new DeleteBucketCommand({ Bucket: this.name }));
    this.#exists = false;
  }

  async empty(): Promise<void> {
    for await (const Key of this.#keys())
      await this.#client.send(new DeleteObjectCommand({ Bucket: this.name, Key }));
  }

  async copyFrom(source: Bucket): Promise<void> {
    await this.create();
    await this.empty();
    for await (const Key of source.#keys()) {
      const CopySource = encodeURI(`${source.name}/${Key}`);
      await this.#client.send(new CopyObjectCommand({ Bucket: this.name, Key, CopySource }));
    }
  }

  async *#keys(): AsyncGenerator<string | undefined> {
    for await (const { Contents = [] } of paginateListObjectsV2(
      { client: this.#client },
      { Bucket: this.name },
    ))
      yield* Contents.map(({ Key }) => Key);
  }
}
