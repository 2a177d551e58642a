/**
 * The state machine that takes an encrypted connection through the exchange in `hello.ts` until it is admitted.
 * Both networks use it. It does no I/O: frames arrive through `receive` and leave through `port.send`.
 *
 * Invariants. At most one of `onAdmitted` and `onRefused` is called, at most once. No input from the peer throws.
 * An unexpected frame is reported as a violation, and the adapter then disconnects the peer. A peer that is not trusted
 * gets no hello, and without the network key no other refusal than `WRONG_NETWORK_KEY`.
 */
import {
  type Decision,
  decide,
  denied,
  type Hello,
  type HelloFrame,
  isSameProof,
  type Refusal,
  type RefusalCode,
  type Sibling,
  wrongKey,
  wrongVersion,
} from './hello.ts';

export interface HandshakePort {
  send(frame: HelloFrame): void;
  /** Returns why the peer is not allowed, if it is not. `epoch` is that of its hello, once that has arrived. */
  denial(epoch?: number): string | undefined;
  /** The proof expected from a peer that has this node's network key. Default: this node has no key. */
  readonly proof?: Uint8Array | undefined;
  /** The proofs under further keys that this node accepts during a rotation. */
  readonly otherProofs?: readonly Uint8Array[];
  /** True if the connection itself has proved that the peer has the key. Default false. */
  readonly isKeyProved?: boolean;
  /** True if the peer has dialled. If it is denied, the refusal then waits for its first frame. Default false. */
  readonly isInbound?: boolean;
  /** Returns the sibling: another connection with the same peer id, if any. Called when the peer's hello arrives. */
  sibling(): Sibling | undefined;
  /** Pings the sibling, and resolves to true if it answers in time. Never rejects. */
  probeSibling(): Promise<boolean>;
  /** Drops the sibling, which did not answer. */
  dropSibling(): void;
  onAdmitted(theirs: Hello): void;
  onRefused(code: RefusalCode, detail: string, by: 'us' | 'them'): void;
  /** The peer is about to close on purpose. */
  onBye(): void;
  onPong(): void;
  onViolation(reason: string): void;
}

export class Handshake {
  readonly #mine: Hello;
  readonly #port: HandshakePort;
  #theirs: Hello | undefined;
  #isKeyProved: boolean;
  #hasSentHello = false;
  #hasReceivedHello = false;
  #isLost = false;
  #accepted = false;
  #acceptedByPeer = false;
  #state: 'greeting' | 'admitted' | 'refused' = 'greeting';

  constructor(mine: Hello, port: HandshakePort) {
    this.#mine = mine;
    this.#port = port;
    this.#isKeyProved = port.proof === undefined || port.isKeyProved === true;
  }

  /** The peer may be here: it has proved the network key, if there is one, and is neither denied nor refused. */
  get trusted(): boolean {
    return this.#isKeyProved && this.#state !== 'refused' && this.#port.denial() === undefined;
  }

  /** This node has accepted, and waits for the peer's decision. The peer may count the connection as admitted. */
  get awaitsPeer(): boolean {
    return this.#accepted && this.#state === 'greeting';
  }

  /** True once the connection is admitted or refused. */
  get settled(): boolean {
    return this.#state !== 'greeting';
  }

  get refused(): boolean {
    return this.#state === 'refused';
  }

  get admitted(): boolean {
    return this.#state === 'admitted';
  }

  /** Refuses the connection regardless of the peer's hello. Does nothing if the handshake is already settled. */
  refuse(refusal: Refusal): void {
    if (this.#state === 'greeting') this.#follow(refusal);
  }

  /** Records that the connection has ended, so that a probe that is under way cannot admit it. */
  onLost(): void {
    this.#isLost = true;
  }

  get theirs(): Hello | undefined {
    return this.#theirs;
  }

  start(): void {
    const { proof } = this.#mine;
    if (!this.#isKeyProved && proof !== undefined) this.#port.send({ type: 'proof', proof });
    else if (this.#port.isInbound !== true || this.#port.denial() === undefined) this.#sendHello();
  }

  /** Sends the hello, once, or refuses a peer that is denied. */
  #sendHello(): void {
    if (this.#hasSentHello || this.#state !== 'greeting') return;
    this.#hasSentHello = true;
    const refusal = denied(this.#port.denial());
    if (refusal === undefined) this.#port.send({ type: 'hello', hello: this.#mine });
    else this.#follow(refusal);
  }

  #expected(theirs: Uint8Array | undefined): Uint8Array | undefined {
    return this.#port.otherProofs?.find((proof) => isSameProof(proof, theirs)) ?? this.#port.proof;
  }

  #onProof(proof: Uint8Array | undefined): void {
    const refusal = wrongKey(this.#expected(proof), proof);
    if (refusal !== undefined) {
      this.refuse(refusal);
      return;
    }
    this.#isKeyProved = true;
    this.#sendHello();
  }

  /** Handles one decoded frame. `undefined` stands for bytes that are not a valid frame. */
  receive(frame: HelloFrame | undefined): void {
    if (this.#state === 'refused') return;
    switch (frame?.type) {
      case 'hello':
        this.#onHello(frame.hello);
        return;
      case 'proof':
        this.#onProof(frame.proof);
        return;
      case 'accept':
        this.#acceptedByPeer = true;
        this.#admitWhenBothAccepted();
        return;
      case 'refuse':
        if (this.#state === 'greeting') this.#refused(frame.code, frame.detail, 'them');
        // The peer accepted this connection, but then chose another connection between the two nodes.
        else this.#port.onBye();
        return;
      case 'bye':
        this.#port.onBye();
        return;
      case 'ping':
        if (this.#state === 'admitted') this.#port.send({ type: 'pong' });
        return;
      case 'pong':
        this.#port.onPong();
        return;
      default:
        this.#port.onViolation('garbage instead of a hello');
        return;
    }
  }

  #onHello(theirs: Hello): void {
    if (this.#hasReceivedHello) {
      this.#port.onViolation('a second hello');
      return;
    }
    this.#hasReceivedHello = true;
    // If the connection has proved the key, the peer's version may explain a missing proof. It is refused either way.
    const proof = theirs.proof ?? (this.#port.isKeyProved === true ? this.#port.proof : undefined);
    this.#onProof(proof);
    if (this.settled || this.#isLost) return;
    this.#theirs = theirs;
    const tooOld = proof === theirs.proof ? undefined : wrongVersion(this.#mine, theirs);
    this.#follow(tooOld ?? this.#decide(theirs, this.#port.sibling()));
  }

  #decide(theirs: Hello, sibling: Sibling | undefined): Decision {
    return decide({
      mine: this.#mine,
      theirs,
      proof: this.#expected(theirs.proof),
      denial: this.#port.denial(theirs.epoch),
      sibling,
    });
  }

  #follow(decision: Decision): void {
    switch (decision.type) {
      case 'admit':
        this.#accepted = true;
        this.#port.send({ type: 'accept' });
        this.#admitWhenBothAccepted();
        return;
      case 'refuse':
        this.#port.send(decision);
        this.#refused(decision.code, decision.detail, 'us');
        return;
      case 'probe':
        void this.#port.probeSibling().then((answers) => {
          if (this.settled || this.#isLost) return;
          if (answers) this.#follow(decision.otherwise);
          else {
            this.#port.dropSibling();
            this.#follow({ type: 'admit' });
          }
        });
    }
  }

  #admitWhenBothAccepted(): void {
    if (!this.#accepted || !this.#acceptedByPeer || this.#theirs === undefined || this.#state !== 'greeting') return;
    this.#state = 'admitted';
    this.#port.onAdmitted(this.#theirs);
  }

  #refused(code: RefusalCode, detail: string, by: 'us' | 'them'): void {
    this.#state = 'refused';
    this.#port.onRefused(code, detail, by);
  }
}
