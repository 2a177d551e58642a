import { expect, it } from 'vitest';
import { labelOf, problemsOf, problemsOfCall } from '../../scripts/models/log.ts';

let ids = 0;
/** What the server logs of one request. */
function logOf(call: number, text: string, isFinished = true) {
  const [id, prompt] = [`id-${ids++}`, `${labelOf('run', call)} Sum up.`];
  const chunk = (choice: object, more?: object) => `data: ${JSON.stringify({ choices: [choice], id, ...more })}\n\n`;
  return [
    `D srv  log_server_r: request:  ${JSON.stringify({ prompt })}\nD srv  http: streamed chunk: `,
    ...[...text].map((content) => chunk({ finish_reason: null, delta: { content } })),
    isFinished ? chunk({ finish_reason: 'stop', delta: {} }, { __verbose: { prompt } }) : '',
  ].join('');
}
const [one, cut, two, three] = [logOf(1, 'one'), logOf(2, 'ha', false), logOf(2, 'two'), logOf(3, 'three')];
const answers = ['one', 'two', 'three'];

it('accepts a run whose killed call was made again, also if the kill cut a line', () => {
  expect(problemsOf('run', answers, [`${one}${cut}data: {"choices":[{"fin`, two + three])).toEqual([]);
});

it.each([
  ['half an answer', ['one', 'ha', 'three'], [one, cut, two, three], '[run 2] gave "ha"'],
  ['half an answer before a whole one', ['one', 'hatwo', 'three'], [one, cut, two, three], '[run 2] gave "hatwo"'],
  ['a missing answer', ['one', 'two'], [one, cut, two, three], '[run 3] gave undefined'],
  ['a finished call made twice', answers, [one, cut, logOf(1, 'uno'), two, three], '[run 1] was finished 2 times'],
  ['a finished call begun again', answers, [one, cut, logOf(1, 'u', false), two, three], '[run 1] was made 2 times'],
  ['a kill that hit no answer', answers, [one, two, three], '[run 2] was made 1 times'],
  ['an empty log', answers, [], '[run 1] was finished 0 times'],
])('finds %s', (_, given, logs, problem) => {
  expect(problemsOf('run', given, logs).join()).toContain(problem);
});

it('finds a text that a prompt lacks, and one that it should have lost', () => {
  expect(problemsOfCall([one], '[run 1]', { has: ['Sum', 'Stop'], lacks: ['up', 'down'] })).toEqual([
    'the prompt of [run 1] lacks "Stop"',
    'the prompt of [run 1] still has "up"',
  ]);
});
