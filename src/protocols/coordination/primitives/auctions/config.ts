/** The config of an auction (`terms` on the wire and for users), its validation, durations and prices. */
import * as v from 'valibot';
import { wholeFrom } from '../../../../base/checks/arguments.ts';
import { bytes, node } from '../../../store/declare.ts';
import { namesIn } from '../../../store/store.ts';
import { maxBidders, maxDurationMs, maxNamesBytes, maxResourceBytes, maxSteps, minStepMs } from './limits.ts';

const amountText = 'must be a whole number of the smallest unit, 0 or more';
/** An amount. Normalizes −0 to 0. */
export const amountSchema = v.pipe(
  v.number(amountText),
  v.safeInteger(amountText),
  v.minValue(0, amountText),
  v.transform((amount) => amount + 0),
);
const positive = v.pipe(amountSchema, v.minValue(1, 'must be 1 or more'));
const duration = wholeFrom(1, maxDurationMs);
const nameText = 'must be text of 1 to 256 bytes';
/** The id of an agent or an auction. */
export const agentSchema = v.pipe(v.string(nameText), v.minLength(1, nameText), v.maxBytes(256, nameText));

const biddersText = `must name 1 to ${maxBidders} agents`;
const common = {
  resource: v.pipe(bytes(), v.maxLength(maxResourceBytes, `must have at most ${maxResourceBytes} bytes, encoded`)),
  reserve: amountSchema,
  bidders: v.exactOptional(
    v.pipe(
      v.array(v.strictObject({ agent: agentSchema, node })),
      v.minLength(1, biddersText),
      v.maxLength(maxBidders, biddersText),
      v.check(
        (bidders) => new Set(bidders.map(({ agent }) => agent)).size === bidders.length,
        'must name each agent once',
      ),
      v.check(
        (bidders) => bidders.reduce((sum, { agent }) => sum + Buffer.byteLength(agent), 0) <= maxNamesBytes,
        `must have at most ${maxNamesBytes} bytes of names together`,
      ),
    ),
  ),
};

export const mechanismSchema = v.picklist(['sealedBidSecondPrice', 'sealedBidFirstPrice', 'english', 'dutch']);

const sealedConfig = v.strictObject({
  mechanism: v.picklist(['sealedBidSecondPrice', 'sealedBidFirstPrice']),
  bidMs: duration,
  revealMs: duration,
  ...common,
});
const englishConfig = v.strictObject({
  mechanism: v.literal('english'),
  bidMs: duration,
  startPrice: amountSchema,
  increment: positive,
  quietMs: duration,
  hardEndMs: duration,
  ...common,
});
const dutchConfig = v.strictObject({
  mechanism: v.literal('dutch'),
  startPrice: amountSchema,
  stepBy: positive,
  stepMs: v.pipe(duration, v.minValue(minStepMs, `must be ${minStepMs} or more`)),
  ...common,
});

export const configNames = namesIn(sealedConfig, englishConfig, dutchConfig);

export type DutchConfig = v.InferOutput<typeof dutchConfig>;
/** The resource is in encoded bytes, which the reducer never decodes. */
export type AuctionConfig = v.InferOutput<typeof sealedConfig> | v.InferOutput<typeof englishConfig> | DutchConfig;

export const configSchema = v.pipe(
  v.variant(
    'mechanism',
    [sealedConfig, englishConfig, dutchConfig],
    "must be 'sealedBidSecondPrice', 'sealedBidFirstPrice', 'english' or 'dutch'",
  ),
  v.check(
    (terms) => terms.mechanism !== 'english' || terms.hardEndMs >= terms.bidMs,
    'have a hardEndMs shorter than bidMs',
  ),
  v.check(
    (terms) => terms.mechanism !== 'dutch' || terms.startPrice >= terms.reserve,
    'have a startPrice below the reserve',
  ),
  v.check((terms) => terms.mechanism !== 'dutch' || dutchSteps(terms) <= maxSteps, `have more than ${maxSteps} steps`),
  v.check((terms) => longestMs(terms) <= 2 * maxDurationMs, 'could last longer than 60 days'),
);

/** Returns the number of steps until the price reaches the reserve. */
function dutchSteps({ startPrice, reserve, stepBy }: Pick<DutchConfig, 'startPrice' | 'reserve' | 'stepBy'>): number {
  return Math.ceil((startPrice - reserve) / stepBy);
}

/** Returns the price after `elapsedMs` of agreed time. It is never below the reserve. */
export function dutchPrice(terms: DutchConfig, elapsedMs: number): number {
  const steps = Math.floor(elapsedMs / terms.stepMs);
  if (steps >= dutchSteps(terms)) return terms.reserve;
  return Math.max(terms.reserve, terms.startPrice - steps * terms.stepBy);
}

/** Returns the maximum length of an auction in milliseconds, assuming that agreed time advances normally. */
export function longestMs(terms: AuctionConfig): number {
  if (terms.mechanism === 'english') return terms.hardEndMs;
  if (terms.mechanism === 'dutch') return (dutchSteps(terms) + 1) * terms.stepMs;
  return terms.bidMs + terms.revealMs;
}
