/**
 * The listener's side of multistream-select, without I/O. The opener proposes protocols until it names a supported one.
 *
 * libp2p's implementation reads any number of names in one turn of the event loop, with a dozen promises each. So 60 kB
 * of empty names block a node for three seconds. An honest opener proposes one protocol, or a few versions of it.
 */
const header = lineOf('/multistream/1.0.0');
const unknown = lineOf('na');
const encryptions = ['/tls/1.0.0', '/noise'];
const maxNames = 4;
/** The longest line, including its length prefix and newline. */
const maxLineBytes = 127;

/** Encodes a line: its length, the text, and a newline. */
function lineOf(text: string): Buffer {
  return Buffer.concat([Buffer.of(text.length + 1), Buffer.from(`${text}\n`)]);
}

export interface Heard {
  /** To be sent to the opener. */
  readonly answer: Uint8Array;
  /** The chosen protocol, or undefined if none has been chosen yet. */
  readonly protocol: string | undefined;
  /** The bytes that followed the chosen protocol. */
  readonly rest: Uint8Array;
}

export class ProtocolChoice {
  #bytes = Buffer.alloc(0);
  #names = 0;
  #greeted = false;

  /** Consumes the opener's next bytes. Returns undefined if no honest opener would send them. */
  hear(bytes: Uint8Array, known: readonly string[]): Heard | undefined {
    const answers: Uint8Array[] = [];
    this.#bytes = Buffer.concat([this.#bytes, bytes]);
    for (let line = this.#take(); line !== undefined; line = this.#take()) {
      const text = line.toString('latin1', 1, line.length - 1);
      if (line[line.length - 1] !== 0x0a) return undefined;
      if (!this.#greeted) {
        if (!line.equals(header)) return undefined;
        this.#greeted = true;
        answers.push(header);
      } else if (known.includes(text)) {
        return { answer: Buffer.concat([...answers, line]), protocol: text, rest: this.#bytes };
      } else {
        this.#names += 1;
        if (this.#names === maxNames) return undefined;
        answers.push(unknown);
      }
    }
    if ((this.#bytes[0] ?? 1) > maxLineBytes || this.#bytes[0] === 0) return undefined;
    return { answer: Buffer.concat(answers), protocol: undefined, rest: new Uint8Array(0) };
  }

  /** Removes and returns the next complete line. */
  #take(): Buffer | undefined {
    const length = 1 + (this.#bytes[0] ?? 0);
    if (length === 1 || length > maxLineBytes || this.#bytes.length < length) return undefined;
    const line = this.#bytes.subarray(0, length);
    this.#bytes = this.#bytes.subarray(length);
    return line;
  }
}

/**
 * Returns a function that checks a peer's encryption negotiation, which libp2p itself reads. That function returns true
 * once the peer names a supported encryption, false for input that no honest peer sends, and undefined until then.
 */
export function judgeEncryption(): (bytes: Uint8Array) => boolean | undefined {
  const choice = new ProtocolChoice();
  return (bytes) => {
    const heard = choice.hear(bytes, encryptions);
    if (heard === undefined) return false;
    return heard.protocol === undefined ? undefined : true;
  };
}
