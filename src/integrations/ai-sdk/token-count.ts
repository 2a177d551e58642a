/** Counts the tokens of a model call: as the provider reports them, or else by a guess. */
import type { LanguageModelMiddleware } from 'ai';

type Wrapped = Parameters<NonNullable<LanguageModelMiddleware['wrapStream']>>[0];
export type CallParams = Wrapped['params'];
export type Usage = Awaited<ReturnType<Wrapped['doGenerate']>>['usage'];
export type ModelPart = Awaited<ReturnType<Wrapped['doStream']>>['stream'] extends ReadableStream<infer P> ? P : never;

const charsPerToken = 4;
/** The size of a file says little about its tokens: a photo of megabytes has about this many. */
const fileTokens = 1_000;

/** Guesses the tokens of messages, tools or content. */
export function guessTokens(value: unknown): number {
  if (typeof value === 'string') return Buffer.byteLength(value) / charsPerToken;
  if (typeof value !== 'object' || value === null) return value === undefined ? 0 : 1;
  if (ArrayBuffer.isView(value) || ('mediaType' in value && 'data' in value)) return fileTokens;
  let sum = 0;
  for (const [key, inner] of Object.entries(value)) {
    if (key !== 'providerOptions' && key !== 'providerMetadata') sum += guessTokens(inner);
  }
  return sum;
}

export const guessInput = ({ prompt, tools, responseFormat }: CallParams): number =>
  guessTokens([prompt, tools, responseFormat]);

/** Guesses the output tokens that one part of a stream adds. */
export const guessPart = (part: ModelPart): number => ('delta' in part ? guessTokens(part.delta) : 0);

/** Returns the number that the provider has told, or the guess if it has left that out. */
export const toldOr = (told: number | undefined, guess: () => number): number =>
  told !== undefined && Number.isSafeInteger(told) && told >= 0 ? told : Math.ceil(guess());

export function usedTokens(usage: Usage | undefined, input: number, output: number): number {
  return toldOr(usage?.inputTokens?.total, () => input) + toldOr(usage?.outputTokens?.total, () => output);
}
