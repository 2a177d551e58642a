/**
 * The requests with which a hub operates a site (docs/protocol/link-operating.md). The site checks `where` and `options`
 * as it does those of its own code. What a reply may say depends on the site, so `replies.ts` checks those.
 */
import * as v from 'valibot';
import { numberFrom, text, wholeFrom } from '../../../../base/checks/arguments.ts';
import { attributionOptions } from '../../../../base/checks/attribution.ts';
import { maxSelected, sorts, type Where } from '../../../../base/selection/conditions.ts';
import { linkRequest } from '../../wire/links.ts';

const fields = v.record(v.string(), v.unknown());
const ofSite = { servedBy: ['site'], reply: v.unknown() } as const;
const selection = { where: v.custom<Where>(() => true), after: v.optional(v.string()), options: fields };
const reading = v.object({ ...selection, of: v.picklist(sorts), limit: wholeFrom(1, maxSelected) });

/** A page that is not the last has `limit` items, or this many bytes. So no site can drag a listing out. */
export const fullPageBytes = 2 ** 20;

export const readPage = linkRequest({ name: 'selection.page', ...ofSite, input: reading });
export const readCount = linkRequest({ name: 'selection.count', ...ofSite, input: reading });

export const giveTurn = linkRequest({
  name: 'selection.change',
  ...ofSite,
  input: v.object({
    ...selection,
    ...attributionOptions,
    verb: text(64),
    id: v.optional(text(256)),
    user: v.optional(text(1_024)),
    perSecond: numberFrom(0.1, 10_000),
    pace: v.optional(numberFrom(0.1, 10_000)),
  }),
});

export const giveCommand = linkRequest({
  name: 'operations.operate',
  servedBy: ['site'],
  input: v.object({ name: text(64), input: fields, ...attributionOptions }),
  reply: v.object({ value: v.optional(v.unknown()), error: v.optional(v.unknown()) }),
});
