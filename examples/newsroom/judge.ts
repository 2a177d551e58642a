/** A judge ranks headlines by the criterion that its key names. */
import { defineAgent } from 'quorate';

const words = (text: string): string[] => text.toLowerCase().match(/\w+/g) ?? [];
const shared = (some: string[], others: string[]): number => some.filter((word) => others.includes(word)).length;

const criteria: Record<string, (headline: string[], story: string[]) => number> = {
  coverage: (headline, story) => shared(story, headline),
  length: (headline) => -Math.abs(headline.length - 10),
  accuracy: (headline, story) => shared(headline, story) - headline.length,
};

export const judge = defineAgent({
  name: 'judge',
  answers: {
    rank({ key }, { story, headlines }: { story: string; headlines: string[] }): string[][] {
      const criterion = criteria[key];
      if (criterion === undefined) throw new Error(`There is no criterion '${key}'.`);
      const byScore = Map.groupBy(headlines, (headline) => criterion(words(headline), words(story)));
      return [...byScore].sort(([a], [b]) => b - a).map(([, tied]) => tied);
    },
  },
});
