/**
 * How two neighbours prove who they are (docs/protocol/crews.md). Each signs the binding of the connection, and checks
 * the other against the newer of their rosters. Only a proven member is sent a roster.
 */
import { QuorateError } from '../../../../../base/errors.ts';
import { isSignedBy } from '../../../../../base/identity/foreign-signature.ts';
import type { LinkSession } from '../../../session/session.ts';
import { statement } from '../../../wire/keys.ts';
import { isNewer, type Roster } from '../../../wire/roster.ts';
import { checkInput, checkReply } from '../../requests.ts';
import type { Crew } from './crew.ts';
import { type Claim, challenge, hello, type Introduction } from './requests.ts';

/** A member that has proved its key on a connection. */
export interface Greeted extends Omit<Introduction, 'roster'> {
  readonly name: string;
}

interface HandshakeParts {
  readonly site: string;
  readonly crew: Crew;
  readonly introduce: () => Omit<Introduction, 'roster'>;
}

/** The end is a part of what is signed, so that neither can send the other's proof back. */
type End = 'dialler' | 'listener';

export class Handshake {
  readonly #parts: HandshakeParts;
  readonly #binding: Uint8Array;
  #hasHeardHello = false;

  constructor(parts: HandshakeParts, binding: Uint8Array) {
    this.#parts = parts;
    this.#binding = binding;
  }

  /** The dialler's half. It resolves with undefined if `isWanted` turns the listener down, or either is no member. */
  async greet(session: LinkSession, isWanted: (name: string) => boolean): Promise<Greeted | undefined> {
    const claim = checkReply(challenge, await session.ask(challenge.name, {}));
    if (!isWanted(claim.name)) return undefined;
    const said = { ...this.#claim('dialler'), ...this.#introduction(claim, 'listener') };
    const reply = checkReply(hello, await session.ask(hello.name, said));
    return 'refusal' in reply ? undefined : this.#check({ ...claim, ...reply }, 'listener');
  }

  /** The listener's half. Returns undefined for any request that is no part of it. */
  answer(name: string, input: unknown, admit: (greeted: Greeted) => void): unknown {
    if (name === challenge.name) return this.#claim('listener');
    if (name !== hello.name || this.#hasHeardHello) return undefined;
    this.#hasHeardHello = true;
    const said = checkInput(hello, input);
    const greeted = this.#check(said, 'dialler');
    if (greeted === undefined) return { refusal: 'unknown' };
    admit(greeted);
    return this.#introduction(said, 'dialler');
  }

  #claim(end: End): Claim {
    const { site: name, crew } = this.#parts;
    if (crew.identity === undefined) throw new QuorateError('NOT_FOUND', 'This site is in no crew.');
    const { revision, generation } = crew.roster as Roster;
    return { name, proof: crew.identity.sign(this.#statement(end, name)), edition: { revision, generation } };
  }

  #introduction(to: Claim, end: End): Introduction {
    const { crew, introduce } = this.#parts;
    const { roster } = crew;
    const isBehind = roster !== undefined && isNewer(roster, to.edition) && this.#isMember(to, end);
    return { ...introduce(), ...(isBehind && { roster: roster.signed }) };
  }

  #check(said: Claim & Introduction, end: End): Greeted | undefined {
    const { name, device, addresses, roster } = said;
    this.#parts.crew.takeFromNeighbour(roster);
    return this.#isMember(said, end) ? { name, device, addresses } : undefined;
  }

  #isMember({ name, proof }: Claim, end: End): boolean {
    const { crew } = this.#parts;
    return crew.peer(name) !== undefined && isSignedBy(crew.roster?.keys.get(name), this.#statement(end, name), proof);
  }

  #statement(end: End, name: string): Uint8Array {
    return statement('neighbour', this.#binding, end, name);
  }
}
