/**
 * The listener's side of multistream-select, without I/O. The opener proposes protocols until it names a supported one.
 *
 * libp2p's implementation reads any number of names in one turn of the event loop, with a dozen promises each. So 60 kB
 * of empty names block a node for three seconds. An honest opener proposes one protocol, or a few versions of it.
 * test/p2p/libp2p/protocol-choice.test.ts shows the fault.
 */
const header = lineOf('/multistream/1.0.0');
const unknown = lineOf('na');
export const pingProtocol = '/ipfs/ping/1.0.0';
const encryptions = ['/tls/1.0.0', '/noise'];
/** An application may try many versions of its own protocol. */
const maxStreamProposals = 16;
const maxEncryptionProposals = 4;
/** The longest line, with its newline, that libp2p accepts. Its length prefix has at most two bytes. */
const maxLineBytes = 1_024;

/** Encodes a short line: its length, the text, and a newline. */
function lineOf(text: string): Buffer {
  return Buffer.concat([Buffer.of(text.length + 1), Buffer.from(`${text}\n`)]);
}

export interface Progress {
  /** To be sent to the opener. */
  readonly answer: Uint8Array;
  /** The chosen protocol, or undefined if none has been chosen yet. */
  readonly protocol: string | undefined;
  /** The bytes that followed the chosen protocol. */
  readonly rest: Uint8Array;
}

export class ProtocolChoice {
  #bytes = Buffer.alloc(0);
  #proposalsLeft: number;
  #hasHeader = false;

  constructor(maxProposals = maxStreamProposals) {
    this.#proposalsLeft = maxProposals;
  }

  /** Consumes the opener's next bytes. Returns undefined if no honest opener would send them. */
  receive(bytes: Uint8Array, known: readonly string[]): Progress | undefined {
    const answers: Uint8Array[] = [];
    this.#bytes = Buffer.concat([this.#bytes, bytes]);
    for (;;) {
      const [first = 0, second = 0] = this.#bytes;
      const start = first < 0x80 ? 1 : 2;
      if (this.#bytes.length < start) break;
      const length = start === 1 ? first : first - 0x80 + second * 0x80;
      if (length === 0 || length > (this.#hasHeader ? maxLineBytes : header.length - 1)) return undefined;
      if (this.#bytes.length < start + length) break;
      const line = this.#bytes.subarray(0, start + length);
      this.#bytes = this.#bytes.subarray(line.length);
      if (line.at(-1) !== 0x0a) return undefined;
      const text = line.toString('utf8', start, line.length - 1);
      if (!this.#hasHeader) {
        if (!line.equals(header)) return undefined;
        this.#hasHeader = true;
        answers.push(header);
      } else if (known.includes(text)) {
        return { answer: Buffer.concat([...answers, line]), protocol: text, rest: this.#bytes };
      } else {
        this.#proposalsLeft -= 1;
        if (this.#proposalsLeft === 0) return undefined;
        answers.push(unknown);
      }
    }
    return { answer: Buffer.concat(answers), protocol: undefined, rest: new Uint8Array(0) };
  }
}

/**
 * Returns a function that checks a peer's encryption negotiation, which libp2p itself reads. That function returns true
 * once the peer names a supported encryption, false for input that no honest peer sends, and undefined until then.
 */
export function checkEncryptionChoice(): (bytes: Uint8Array) => boolean | undefined {
  const choice = new ProtocolChoice(maxEncryptionProposals);
  return (bytes) => {
    const heard = choice.receive(bytes, encryptions);
    if (heard === undefined) return false;
    return heard.protocol === undefined ? undefined : true;
  };
}

/** Reports whether `newStream` failed because the peer has answered `na`. */
export function isUnsupported(error: unknown): boolean {
  return error instanceof Error && error.name === 'UnsupportedProtocolError';
}
