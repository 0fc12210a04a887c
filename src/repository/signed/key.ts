import {
  createHmac,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  sign,
  timingSafeEqual,
  verify,
} from 'node:crypto';
import { sha256 } from '../../core/canonical.ts';

/**
 * A signature has 106 characters: a short MAC that only the private key can compute, then the Ed25519
 * signature. A machine with the private key checks only the MAC of a name, which is a hundred times faster;
 * this matters because a repository has many names. Other machines check the Ed25519 signature.
 */
const MAC_BYTES = 15;
const MAC_LENGTH = 20;
export const SIGNATURE_LENGTH = MAC_LENGTH + 86;

/** The public key of a writer whose objects may be trusted. */
export class PublicKey {
  /** The form used in a configuration: `ed25519:` followed by 43 characters. */
  readonly text: string;
  readonly #key: KeyObject;

  protected constructor(key: KeyObject) {
    this.#key = key;
    this.text = `ed25519:${key.export({ format: 'jwk' }).x}`;
  }

  /** Returns `undefined` if the text is not a public key. */
  static parse(text: string): PublicKey | undefined {
    const x = /^ed25519:([A-Za-z0-9_-]{43})$/.exec(text)?.[1];
    if (x === undefined) return undefined;
    const key = new PublicKey(createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' }));
    // Accept only the canonical encoding, because keys are compared by their text.
    return key.text === text ? key : undefined;
  }

  hasSigned(statement: string, signature: string): boolean {
    const [mac, text] = [signature.slice(0, MAC_LENGTH), signature.slice(MAC_LENGTH)];
    const bytes = Buffer.from(text, 'base64url');
    // Accept only the canonical encoding. Any other would give the same object a second name.
    return (
      bytes.toString('base64url') === text && verify(null, Buffer.from(mac + statement), this.#key, bytes)
    );
  }

  /** Checks every character of the signature, so that all machines agree on whether it is damaged. */
  hasSignedInFull(statement: string, signature: string): boolean {
    return this.hasSigned(statement, signature);
  }
}

/**
 * A key pair. The same statement always gets the same signature, which is required because object names
 * contain it.
 */
export class PrivateKey extends PublicKey {
  readonly #key: KeyObject;
  readonly #secret: Buffer;

  private constructor(key: KeyObject) {
    super(createPublicKey(key));
    this.#key = key;
    const der = key.export({ format: 'der', type: 'pkcs8' });
    this.#secret = Buffer.from(sha256(Buffer.concat([Buffer.from('vlog-dr MAC\n'), der])), 'hex');
  }

  /**
   * Parses PEM as `openssl genpkey -algorithm ed25519` writes it. Returns `undefined` if the text is not such
   * a key.
   */
  static fromPem(pem: string): PrivateKey | undefined {
    try {
      const key = createPrivateKey(pem);
      return key.asymmetricKeyType === 'ed25519' ? new PrivateKey(key) : undefined;
    } catch {
      // Drop the parser's error, because it may quote the secret file.
      return undefined;
    }
  }

  static generate(): { readonly key: PrivateKey; readonly pem: string } {
    const { privateKey } = generateKeyPairSync('ed25519');
    const pem = privateKey.export({ format: 'pem', type: 'pkcs8' }).toString();
    return { key: new PrivateKey(privateKey), pem };
  }

  sign(statement: string): string {
    const mac = this.#mac(statement);
    return mac + sign(null, Buffer.from(mac + statement), this.#key).toString('base64url');
  }

  override hasSigned(statement: string, signature: string): boolean {
    if (signature.length !== SIGNATURE_LENGTH) return false;
    const mac = Buffer.from(signature.slice(0, MAC_LENGTH));
    return mac.length === MAC_LENGTH && timingSafeEqual(mac, Buffer.from(this.#mac(statement)));
  }

  override hasSignedInFull(statement: string, signature: string): boolean {
    return this.hasSigned(statement, signature) && this.sign(statement) === signature;
  }

  #mac(statement: string): string {
    const whole = createHmac('sha256', this.#secret).update(statement).digest();
    return whole.subarray(0, MAC_BYTES).toString('base64url');
  }
}
