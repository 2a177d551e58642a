// Two scripted agents. To put a model in their place, pass its tokens to `type`.
import { setTimeout as pause } from 'node:timers/promises';
import type { SharedDocument } from 'quorate';
import * as Y from 'yjs';

const verbs = ['Draft', 'Review', 'Translate', 'Shorten', 'Publish'];
const things = ['the release notes', 'the price list', 'the tutorial', 'the announcement', 'the FAQ', 'the video'];

/** Adds a step to the top of the list every few seconds. */
export async function planner(plan: SharedDocument): Promise<never> {
  const text = plan.getText('body');
  plan.awareness.setLocalStateField('user', { name: 'Planner', color: '#a8480c' });
  if (text.length === 0) text.insert(0, '# Launch plan\n\nYour notes:\n\n## Steps, newest first\n');
  for (;;) {
    const steps = [...text.toString().matchAll(/^- \[/gm)];
    const verb = verbs[Math.floor(steps.length / things.length) % verbs.length];
    const index = steps[0]?.index ?? text.length;
    text.insert(index, '\n');
    await type(plan, index, `- [ ] ${verb} ${things[steps.length % things.length]}.`);
    await pause(4_000);
  }
}

/** Ticks off the oldest open step, whoever wrote it. */
export async function worker(plan: SharedDocument): Promise<never> {
  const text = plan.getText('body');
  plan.awareness.setLocalStateField('user', { name: 'Worker', color: '#7a3fb8' });
  for (;;) {
    await pause(3_000);
    const open = [...text.toString().matchAll(/^- \[ \] .*/gm)];
    const step = open.at(-1);
    if (step === undefined || open.length < 3) continue; // The newest may still be being typed.
    plan.transact(() => {
      text.delete(step.index + 3, 1);
      text.insert(step.index + 3, 'x');
    });
    await type(plan, step.index + step[0].length, ' Done.');
  }
}

/** Types like a person, with a cursor that the others see. */
async function type(plan: SharedDocument, index: number, pieces: Iterable<string> | AsyncIterable<string>) {
  const text = plan.getText('body');
  // An index goes stale when somebody types above it. A relative position sticks to the letter on its left.
  let cursor = Y.createRelativePositionFromTypeIndex(text, index, -1);
  for await (const piece of pieces) {
    const at = Y.createAbsolutePositionFromRelativePosition(cursor, plan)?.index ?? text.length;
    text.insert(at, piece);
    cursor = Y.createRelativePositionFromTypeIndex(text, at + piece.length, -1);
    plan.awareness.setLocalStateField('cursor', { anchor: cursor, head: cursor });
    await pause(40);
  }
}
