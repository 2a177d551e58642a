/** Parses addresses from the command line. */
import { asMultiaddr } from '../base/addresses.ts';
import { type Kind, words } from '../control/field.ts';

export const addresses: Kind<readonly string[]> = { ...words, parse: (...typed) => typed.map(asMultiaddr) };
