/** The public types of counters, which the documents of a node and of a client share. */
import type { Transaction } from 'yjs';

/**
 * A whole number in a document, to which everyone can add at once, also offline. When copies merge, each add counts
 * once. Nothing keeps it from falling below zero.
 *
 * @remarks
 * Its size follows the number of nodes and users that have added to it, and not that of adds or restarts. No add ever
 * counts twice. One can be lost only if a node's own history forks, and the two sides stay apart for more than 16
 * starts in which it adds. That takes a restored backup, a forgotten copy or a crash, and then that many restarts
 * before the node meets the edits that it had lost. For a page, a start is each time that the same user opens the
 * document or loses the connection, and the adds at risk are those that were on their way when the connection failed.
 *
 * To take an add back, add the opposite. Keep counters out of the scope of a `Y.UndoManager`.
 */
export interface DocumentCounter {
  readonly name: string;
  /** The sum of all adds that this copy has. It is 0 at first. */
  readonly value: number;
  /**
   * Adds an integer, which may be negative. It is an edit like any other: `transact` groups it with others, and `saved`
   * waits for it. Throws `INVALID_ARGUMENT` for another number, `LIMIT_EXCEEDED` if the value would move beyond
   * ±(2^53 − 1), and `STOPPED` if the document is closed.
   */
  add(amount: number): void;
  /**
   * Calls the listener after each transaction that has changed the value, whether it was made here or elsewhere.
   * Returns a function that unsubscribes.
   */
  observe(listener: (value: number, transaction: Transaction) => void): () => void;
}

export interface DocumentCounters {
  /**
   * Returns the counter with this name, which is any text but the empty one. Its name does not collide with that of a
   * text, map or array.
   *
   * @example
   * const tea = stock.getCounter('tea');
   * tea.add(-1);
   * console.log(tea.value);
   */
  getCounter(name: string): DocumentCounter;
  /** Returns the counters to which anyone has added, sorted by name. The document's `update` event tells of new ones. */
  listCounters(): DocumentCounter[];
}
