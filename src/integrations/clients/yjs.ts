/** The protocol of a stock `WebsocketProvider`: one document on each line. */

import { DocumentRoom } from '../../base/access/document-room.ts';
import { isLimitReached } from '../../base/access/limit-reached.ts';
import { attempt, ignoring } from '../../base/catching.ts';
import { fairnessOf, type Place } from '../../control/access/fairness.ts';
import { demand } from '../../control/access/guard.ts';
import { refuseInternal } from '../../control/internal-names.ts';
import type { DocumentVisit, Mesh } from '../../index.ts';
import { refusal } from '../http/problems.ts';
import { accountOf, type Line, malformed, type Protocol, type Speaker } from './line.ts';
import { isOutdated, markFor, readMessage, writeMessage } from './yjs-frames.ts';

const maxEarly = 1_024;
const tryAgainLater = 1_013;
const nobody = writeMessage('awareness', Uint8Array.of(0));
const denied = (why: string): Uint8Array => writeMessage('denied', Buffer.from(why));

/** Returns undefined unless the path has `/yjs/`. The name of the document follows that. */
export function yjsProtocol(mesh: Mesh, url: string): Protocol | undefined {
  const [, room, query] = /^[^?]*?\/yjs\/([^?]*)(.*)/.exec(url) ?? [];
  if (room === undefined) return undefined;
  return {
    name: 'yjs',
    token: new URLSearchParams(query).get('token') ?? undefined,
    farewell: ({ status, detail }) => (status < 429 ? denied(detail) : nobody),
    // A provider gives up after 4400 to 4499.
    closeCodes: { 429: tryAgainLater },
    open(line) {
      const name = attempt(() => decodeURIComponent(room), URIError);
      if (!name) throw refusal(400, 'INVALID_ARGUMENT', 'Invalid room name. Pass it through encodeURIComponent.');
      refuseInternal({ name });
      if (line.client) demand(line.client, { verb: 'read', resource: 'documents', name });
      return new Provided(mesh, line, name);
    },
  };
}

class Provided implements Speaker {
  readonly #line: Line;
  readonly #canWrite: boolean;
  readonly #pace: () => void;
  readonly #over = new AbortController();
  /** A provider speaks before the document is open. Those messages count as one request. */
  readonly #early: Buffer[] = [];
  readonly #opening: Place;
  #visit: DocumentVisit | undefined;
  readonly #room: DocumentRoom;
  #hasVector = false;
  #awaitsStep2 = false;
  #wasDenied = false;

  constructor(mesh: Mesh, line: Line, name: string) {
    const account = accountOf(line.client);
    this.#line = line;
    this.#canWrite = line.client?.may({ verb: 'write', resource: 'documents', name }) ?? true;
    this.#pace = () => fairnessOf(mesh).pace(account);
    this.#opening = fairnessOf(mesh).enter(account, 'openRequests');
    this.#room = new DocumentRoom(mesh.access.gate, line.client, name);
    this.#room
      .read()
      .then(() => mesh.documents.visit(name, { subject: account.subject, signal: this.#over.signal }))
      .finally(this.#opening.leave)
      .then((visit) => this.#serve(visit))
      .catch((error) => line.close(error));
  }

  onMessage(data: Buffer, isBinary: boolean): void {
    if (!isBinary) throw malformed('it must be binary');
    const visit = this.#visit;
    if (visit === undefined) {
      this.#opening.take(data.length);
      if (this.#early.push(data) > maxEarly) throw refusal(429, 'RATE_LIMITED', 'The document is not open yet.');
      return;
    }
    const message = readMessage(data);
    if (message?.type === 'awareness') {
      // The next state replaces one that is dropped.
      attempt(() => visit.present(message.bytes, this.#pace), 'RATE_LIMITED');
      return;
    }
    this.#pace();
    if (message?.type === 'step1') this.#follow(visit, message.bytes);
    else if (message?.type === 'step2' || message?.type === 'update')
      this.#edit(visit, message.bytes, message.type === 'step2');
  }

  /** A provider hangs up after 30 s without a message. */
  onHeartbeat(): void {
    this.#line.send(nobody);
  }

  onClose(): void {
    this.#over.abort();
  }

  async #serve(visit: DocumentVisit): Promise<never> {
    const line = this.#line;
    this.#visit = visit;
    for (const data of this.#early.splice(0)) this.onMessage(data, true);
    for (;;) {
      const { isAnswer, update, awareness } = await visit.next();
      if (!line.takes((update?.length ?? 0) + (awareness?.length ?? 0)))
        throw refusal(429, 'RATE_LIMITED', 'This subject has too many unread messages.');
      if (update) line.send(writeMessage(isAnswer ? 'step2' : 'update', update));
      if (awareness) line.send(writeMessage('awareness', awareness));
      if (line.isFull) await new Promise<void>((resolve) => line.onRoom(resolve));
    }
  }

  #follow(visit: DocumentVisit, vector: Uint8Array): void {
    visit.follow(vector);
    if (isOutdated(vector, visit.generation))
      throw refusal(404, 'NOT_FOUND', 'This document was deleted. Open it with an empty Y.Doc.');
    if (this.#hasVector) return;
    this.#hasVector = true;
    this.#line.send(writeMessage('update', markFor(visit.generation)));
    if (this.#canWrite) this.#ask(visit);
  }

  #edit(visit: DocumentVisit, update: Uint8Array, isStep2: boolean): void {
    if (!this.#canWrite) {
      this.#deny("Ask for a grant with 'write'.");
      return;
    }
    // The step 2 that is still to come has this update too.
    if (!this.#hasVector || (this.#awaitsStep2 && !isStep2)) return;
    this.#awaitsStep2 = false;
    if (!this.#fits(visit, update)) return;
    try {
      visit.edit(update);
      if (this.#room.isStale) this.#readRoom(visit);
    } catch (error) {
      // It builds on what the client has from elsewhere, such as another tab.
      ignoring('CONFLICT')(error);
      if (!isStep2) this.#ask(visit);
    }
  }

  /** Once there is room again, the next edit leaves a gap, and so brings those that were refused. */
  #fits(visit: DocumentVisit, update: Uint8Array): boolean {
    // Each step 2 has the mark, which is never stored. Only deletions can follow it.
    const mark = markFor(visit.generation).subarray(0, -1);
    try {
      if (Buffer.compare(update.subarray(0, mark.length), mark) !== 0) this.#room.take(update);
      return true;
    } catch (error) {
      if (!isLimitReached(error)) throw error;
      this.#deny(error.message);
      this.#readRoom(visit);
      return false;
    }
  }

  #readRoom(visit: DocumentVisit): void {
    this.#room.read(() => visit.saved()).catch((error) => this.#line.close(error));
  }

  /** Editors and stores write by themselves, so a client that may not write stays connected. */
  #deny(why: string): void {
    if (!this.#wasDenied) this.#line.send(denied(`Your edits are not shared. ${why}`));
    this.#wasDenied = true;
  }

  #ask(visit: DocumentVisit): void {
    this.#awaitsStep2 = true;
    this.#line.send(writeMessage('step1', visit.vector()));
  }
}
