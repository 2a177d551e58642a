/** The requests with which neighbours connect, and keep each other up to date (docs/protocol/crews.md). */
import * as v from 'valibot';
import { linkRequest } from '../../../wire/links.ts';
import { maxCrewSize, signedRoster } from '../../../wire/roster.ts';
import { address, count, listOf, nearbyAddresses, signature, siteName, word } from '../../../wire/shapes.ts';

const servedBy = ['neighbour'] as const;
const edition = v.object({ revision: count, generation: count });

const claim = { name: siteName, proof: signature, edition };
export type Claim = v.InferOutput<v.ObjectSchema<typeof claim, undefined>>;

export const challenge = linkRequest({
  name: 'crew.challenge',
  servedBy,
  input: v.object({}),
  reply: v.object(claim),
});

/** `device` tells the processes of one site apart. A side sends its `roster` if the other's is older. */
const introduction = v.object({ device: word, addresses: nearbyAddresses, roster: v.optional(signedRoster) });
export type Introduction = v.InferOutput<typeof introduction>;

export const hello = linkRequest({
  name: 'crew.hello',
  servedBy,
  input: v.object({ ...claim, ...introduction.entries }),
  reply: v.union([v.object({ refusal: word }), introduction]),
});

/** Says that there is a newer roster. The receiver fetches it from only one of the many that say so. */
export const rosterNews = linkRequest({ name: 'crew.news', servedBy, input: edition, reply: v.unknown() });

export const fetchRoster = linkRequest({ name: 'crew.roster', servedBy, input: v.object({}), reply: signedRoster });

/** Asks for the addresses of those among some sites to which the neighbour is connected. */
export const whereAre = linkRequest({
  name: 'crew.addresses',
  servedBy,
  input: v.object({ names: listOf(siteName, maxCrewSize) }),
  reply: listOf(v.tuple([siteName, nearbyAddresses]), maxCrewSize),
});

/** Says whether a device has a route of its own to the hub, which it lends (docs/protocol/link-lan.md). */
export const uplinkNews = linkRequest({
  name: 'crew.uplink',
  servedBy,
  input: v.object({ device: word, shares: v.boolean() }),
  reply: v.unknown(),
});

/** Asks for a tunnel to the hub. It ends the device's former one. */
export const askTicket = linkRequest({
  name: 'crew.ticket',
  servedBy,
  input: v.object({ device: word }),
  reply: v.object({ ticket: word, address }),
});
