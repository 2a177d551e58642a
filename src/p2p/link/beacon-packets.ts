/** The packets of a beacon: DNS-SD records (RFC 6763) of the service `_quorate._tcp`, with the group as its subtype. */
import type { FullPacket, QueryOutgoingPacket, ResponseOutgoingPacket } from 'multicast-dns';

type Answer = ResponseOutgoingPacket['answers'][number];
type Packet = Pick<FullPacket, 'questions' | 'answers'>;

const service = '_quorate._tcp.local';
const ttl = 120;
const namePattern = /^name=([\w.-]{1,64})$/;
/** Nothing in it can name another host. */
const suffixPattern = /^suffix=((?:\/ws(?:\/http-path\/[\w%.~-]{1,128})?)?)$/;

export interface Announcer {
  readonly group: string;
  readonly name: string;
  /** A random DNS label. A name may be too long for one, and need not be unique. */
  readonly id: string;
}

export interface ListeningPlace {
  readonly host: string;
  readonly port: number;
  /** What follows the port in the multiaddr, such as `/ws`. */
  readonly suffix: string;
}

const subtypeOf = ({ group }: Announcer): string => `_${group}._sub.${service}`;
const instanceOf = ({ id }: Announcer): string => `${id}.${service}`;
const pointerTo = (self: Announcer): Answer => ({ type: 'PTR', name: subtypeOf(self), ttl, data: instanceOf(self) });

export function announcementOf(self: Announcer, { host, port, suffix }: ListeningPlace): ResponseOutgoingPacket {
  const [name, target] = [instanceOf(self), `${self.id}.local`];
  return {
    answers: [
      pointerTo(self),
      { type: 'SRV', name, ttl, data: { target, port } },
      { type: 'TXT', name, ttl, data: [`name=${self.name}`, `suffix=${suffix}`] },
      { type: 'A', name: target, ttl, data: host },
    ],
  };
}

/** It lists its sender as a known answer, so that one does not reply (RFC 6762, 7.1). */
export const questionOf = (self: Announcer): QueryOutgoingPacket => ({
  questions: [{ type: 'PTR', name: subtypeOf(self) }],
  answers: [pointerTo(self)],
});

export function asksFor(self: Announcer, { questions = [], answers = [] }: Packet): boolean {
  const isKnown = answers.some((answer) => answer.type === 'PTR' && answer.data === instanceOf(self));
  return !isKnown && questions.some(({ type, name }) => type === 'PTR' && name === subtypeOf(self));
}

/** Returns the other beacon that a packet announces. Its host is the packet's source, whatever the records say. */
export function announcedIn(
  self: Announcer,
  { answers = [] }: Packet,
  source: string,
): { name: string; address: string } | undefined {
  const pointer = answers.find(({ name }) => name === subtypeOf(self));
  if (pointer?.type !== 'PTR' || pointer.data === instanceOf(self)) return undefined;
  const records = answers.filter(({ name }) => name === pointer.data);
  const [port] = records.flatMap((record) => (record.type === 'SRV' ? [record.data.port] : []));
  const texts = records.flatMap((record) => (record.type === 'TXT' ? [record.data].flat().map(String) : []));
  const [name, suffix] = [namePattern, suffixPattern].map(
    (pattern) => texts.flatMap((text) => pattern.exec(text)?.[1] ?? [])[0],
  );
  if (!port || name === undefined || suffix === undefined) return undefined;
  return { name, address: `/ip4/${source}/tcp/${port}${suffix}` };
}
