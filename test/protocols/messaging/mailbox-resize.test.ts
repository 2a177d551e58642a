import { expect, it } from 'vitest';
import { Mailbox } from '../../../src/protocols/messaging/mailbox.ts';

const item = (name: string) => ({ name, withdrawn: false });

it('fills new slots in order, and gives up old ones as their items end', () => {
  const mailbox = new Mailbox<ReturnType<typeof item>>(1, 10);
  const gone = item('gone');
  for (const one of [item('a'), gone, item('b'), item('c'), item('d')]) mailbox.tryAdd(one);
  mailbox.withdraw(gone);
  expect(mailbox.resize(3)).toEqual([item('b'), item('c')]);
  expect(mailbox.resize(2)).toEqual([]);
  expect([mailbox.finish(), mailbox.finish(), mailbox.running]).toEqual([undefined, item('d'), 2]);
});

it('starts nothing while it is held', () => {
  const mailbox = new Mailbox(1, 10);
  mailbox.isHeld = true;
  mailbox.tryAdd(item('a'));
  expect(mailbox.resize(2)).toEqual([]);
});
