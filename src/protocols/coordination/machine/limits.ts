/** The limits of the coordination machine. They are constants, because every replica must use the same. */
import { defaultParameters, type GroupParameters } from '../../pbft/group.ts';

/** The maximum size of an encoded command. */
export const maxCommandBytes = 64 * 1024;
/** The maximum size of an encoded query. The command that orders it is a little longer. */
export const maxQueryBytes = maxCommandBytes - 64;
/** The maximum size of an encoded answer or event. A larger answer makes its command fail. */
export const maxAnswerBytes = 128 * 1024;
/** The maximum size of an encoded user value in a command. A larger one is a reference, where that is allowed. */
export const maxValueBytes = 32 * 1024;
/** The most characters in a key, an agent id, or the name of a lock, counter, map and so on. */
export const maxNameLength = 256;
/** The most objects of one kind (counters, maps, open proposals …), unless a reducer sets its own limit. */
export const maxThings = 100_000;
/** A shorter lease could expire from ordinary scheduler jitter. */
export const minLeaseMs = 100;
/** The longest time that an unresponsive node can keep what it holds. */
export const maxLeaseMs = 3_600_000;
/** The most buffered events. Older ones are dropped, and their subscribers read the state again. */
export const maxUndeliveredEvents = 10_000;

/** The protocol's defaults, with a higher result limit: the results of bundled reads may exceed the bundle's size. */
export const coordinationParameters: GroupParameters = { ...defaultParameters, maxResultBytes: 1 << 20 };
