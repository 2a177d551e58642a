import { describe, expect, test } from 'vitest';
import { RetryBudget } from '../../../src/protocols/messaging/budget.ts';

describe('the retry budget', () => {
  test('lets a tenth of the calls be retried, after a first burst', () => {
    const budget = new RetryBudget(0.1, 10);
    let retries = 0;
    for (let calls = 1; calls <= 1_000; calls++) {
      while (budget.take(calls)) retries += 1;
    }
    expect(retries).toBeGreaterThanOrEqual(109);
    expect(retries).toBeLessThanOrEqual(110);
  });

  test('saves up no more than the burst', () => {
    const budget = new RetryBudget(0.1, 10);
    let retries = 0;
    while (budget.take(10_000)) retries += 1;
    expect(retries).toBe(10);
  });
});
