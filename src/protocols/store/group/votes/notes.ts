/** The message of a roll call. It travels as a `statePart` of sequence 0. */
import { blob, bool, list, record, uint, type ValueOf } from '../../../../base/encoding/byte-fields.ts';
import { decoded, encoded, encodeMessage, isEncoded, openPacket, type Packet } from '../../../pbft/encoding.ts';
import { defaultParameters } from '../../../pbft/group.ts';
import { messageNumbers } from '../../../pbft/messages.ts';
import { clockSeq } from '../../../pbft/timekeeping.ts';
import { history } from '../../../pbft/vote-history.ts';
import { maxHistories } from './vote-memory.ts';

/** Parts 0 and 1 are the clocks. */
const notePart = 2;

const note = record({
  group: blob(32),
  /** A random number that the receiver is to answer, or 0. */
  call: uint,
  /** The receiver's `call`, or 0. */
  answers: uint,
  /** True if the sender votes, and can tell in which `epoch` its state is. */
  knowsEpoch: bool,
  epoch: uint,
  /** The id of the receiver's last start, if that contradicts what the sender remembers. Otherwise 0. */
  objects: uint,
  /** True if the receiver has also decided alone since it forgot. */
  wasAlone: bool,
  /** The sender's own, and those that it passes on. */
  histories: list(maxHistories, history),
});
export type Note = ValueOf<typeof note>;

const isOfSeqZero = (packet: Packet): packet is Uint8Array =>
  isEncoded(packet) && packet[0] === messageNumbers.statePart && packet[1] === clockSeq;

export const isNote = (packet: Packet): boolean => isOfSeqZero(packet) && packet[2] === notePart;

export const encodeNote = (value: Note): Uint8Array =>
  encodeMessage({ type: 'statePart', seq: clockSeq, part: notePart, bytes: encoded(note, value) });

export function decodeNote(packet: Packet): Note | undefined {
  const found = openPacket(packet, defaultParameters);
  return typeof found !== 'string' && found.message.type === 'statePart'
    ? decoded(note, found.message.bytes)
    : undefined;
}

export const isClock = (packet: Packet): boolean => isOfSeqZero(packet) && !isNote(packet);
