/** Validates the rules of placement: those of a definition, and those that other nodes publish. */
import * as v from 'valibot';
import { functionOf, numberFrom, oneOf, text } from '../../../base/checks/arguments.ts';

/** The most names in one rule. Each placement reads the rules of all agents. */
const maxNames = 32;
const tooMany = `must have at most ${maxNames} names`;
const names = v.pipe(v.array(text(256), 'must be a list of ids or kinds of agents'), v.maxLength(maxNames, tooMany));

export const placementSchema = v.strictObject({
  requires: v.optional(
    v.pipe(v.record(text(128), numberFrom(0, Number.MAX_SAFE_INTEGER)), v.maxEntries(maxNames, tooMany)),
  ),
  zone: v.optional(text(128)),
  role: v.optional(text(128)),
  near: v.optional(names),
  apart: v.optional(names),
  spread: v.optional(oneOf('zone')),
  strategy: v.optional(
    v.union([oneOf('leastLoaded', 'spread', 'pack', 'nearest', 'keyed'), functionOf<never>()], 'is not a strategy'),
  ),
});
