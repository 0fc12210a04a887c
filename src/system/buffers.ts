/** Like `Buffer.concat`, but a single piece is not copied. */
export function joinBuffers(pieces: readonly Uint8Array[]): Uint8Array {
  return pieces.length === 1 && pieces[0] !== undefined ? pieces[0] : Buffer.concat(pieces);
}
