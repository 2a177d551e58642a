/**
 * What a name says about its home. Pure.
 *
 * The names of an agent's runs, streams and documents begin with its id, so the first two segments decide for all of
 * them. Stored data depends on these functions.
 */

/**
 * Where the agents of a kind live.
 * - `zone`: in the home that the first segment of the key names, as in `till/shop-7/3`. Users write `byKey`.
 * - `spread`: in the home that was chosen when the first segment of the key was first used.
 */
export type HomeScheme = 'zone' | 'spread';

export const schemeOfOption = (option: 'byKey' | 'spread'): HomeScheme => (option === 'byKey' ? 'zone' : option);

/** Returns the option that asks for a scheme, for messages. */
export const homeOption = (scheme: HomeScheme): string => `home: '${scheme === 'zone' ? 'byKey' : scheme}'`;

/** The name of the home that has all data without another one: the validators of the whole mesh. */
export const rootName = '';

/** The ids of runs keep only the start of a long agent's id (`agentInIds`). */
const maxRead = 96;

/** Returns the part of a name that decides its home: `KIND/FIRST`. */
export const unitOf = (name: string): string => name.slice(0, maxRead).split('/', 2).join('/');

/** Returns whether a unit may end in the middle of a segment. */
export const isCutShort = (unit: string): boolean => unit.length === maxRead;

/** Returns the home that a name has under the scheme `zone`. */
export const zoneIn = (name: string): string => unitOf(name).split('/')[1] ?? '';
