/** What messages add to the journal. */

import { done } from '../../../protocols/store/declare.ts';
import type { JournalPart } from '../../../work/workflows/journal/rows/change.ts';
import { bounce } from './bounce.ts';
import { type MessageCommand, messageCommands, type Staging, staging } from './commands.ts';
import { deliverLetters, receive } from './delivery.ts';
import { refusalOfEntries, refusalOfStart } from './holding-back.ts';
import { postResult, recall, releasePrefix, releaseStaged } from './post.ts';
import { isExpired, mayBeDropped, onReadingTimer, readingPrefix, releaseReading } from './readings.ts';
import { recallPrefix } from './recalls.ts';
import { retryMessage } from './retries.ts';
import { asReading, failedTries, hasStaged, sentAtEnd } from './rows.ts';
import { releaseSome, sendAtEnd, sendNow, stage } from './send.ts';
import {
  askAgain,
  askAgainPrefix,
  dropSubscriptions,
  leaveSome,
  onAskAgain,
  unsubscribePrefix,
} from './subscriptions.ts';
import { giveUpIfUnknown, unknownPrefix } from './unknown-agents.ts';

export const messagesPart: JournalPart<MessageCommand, Staging> = {
  fields: [hasStaged, sentAtEnd, failedTries, asReading],
  commands: {
    schemas: messageCommands.options,
    quotaClasses: { 'journal.receive': 'end', 'journal.bounce': 'end', 'journal.post': 'end' },
    apply(change, command, { client: node }) {
      if (command.kind === 'journal.bounce') return done(bounce(change, node, command.message, command));
      for (const message of command.messages) {
        if (command.kind === 'journal.receive') receive(change, message, { node, home: command.home });
        else change.letters.push({ message, route: command.route, node, name: 'subscriptions' });
      }
      return done();
    },
  },
  entry: { kind: 'stages', schema: staging, apply: stage },
  timers: {
    [releasePrefix]: releaseSome,
    [unsubscribePrefix]: (change, list) => leaveSome(change, Number(list)),
    [askAgainPrefix]: onAskAgain,
    [unknownPrefix]: (change, run) => giveUpIfUnknown(change, Number(run)),
    [recallPrefix]: recall,
    [readingPrefix]: onReadingTimer,
  },
  datedTimers: [readingPrefix],
  mail: {
    sendNow,
    sendAtEnd,
    reply: postResult,
    hasExpired: isExpired,
    mayBeDropped,
    deliver: deliverLetters,
    refusalOfStart,
    refusalOfEntries,
  },
  onAppended(change, run, entry) {
    if (entry.kind === 'ended' && entry.retry !== undefined) retryMessage(change, run, entry.retry);
  },
  onReleased: releaseReading,
  describe: (run, { links }) => links && sentAtEnd.of(run) && { sent: sentAtEnd.of(run) },
  onStopped(change, run) {
    // Messages that are still staged after the end were never committed.
    if (run.ended !== undefined && hasStaged.of(run)) releaseStaged(change, run, 0);
    return true;
  },
  onAgentDeleted: dropSubscriptions,
  onRestored: askAgain,
};
