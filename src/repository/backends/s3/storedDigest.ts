/** The storage classes whose objects can be read without restoring them first. */
const READABLE_CLASSES = new Set([
  'STANDARD',
  'STANDARD_IA',
  'ONEZONE_IA',
  'INTELLIGENT_TIERING',
  'GLACIER_IR',
]);

/** A part of the response to a HEAD request, as the SDK decodes it. */
interface Head {
  readonly ChecksumSHA256?: string | undefined;
  readonly StorageClass?: string | undefined;
  readonly ArchiveStatus?: string | undefined;
}

/** Returns the SHA-256 of an object's content, if the store reports it and the object can be read now. */
export function findDigest(head: Head): string | undefined {
  const { ChecksumSHA256: checksum, StorageClass = 'STANDARD', ArchiveStatus } = head;
  if (!READABLE_CLASSES.has(StorageClass) || ArchiveStatus !== undefined) return undefined;
  // The checksum of joined parts ends with their number, and is not the digest of the content.
  return checksum === undefined || checksum.includes('-')
    ? undefined
    : Buffer.from(checksum, 'base64').toString('hex');
}

export function findDigestInHeaders(headers: Readonly<Record<string, string>>): string | undefined {
  return findDigest({
    ChecksumSHA256: headers['x-amz-checksum-sha256'],
    StorageClass: headers['x-amz-storage-class'],
    ArchiveStatus: headers['x-amz-archive-status'],
  });
}
