// The page is a node of the mesh. It is connected to all three processes, and depends on none of them.
import { createMesh } from 'quorate';
import type { Chat, Turn } from './agent.ts';

const get = <E extends HTMLElement>(id: string): E => document.getElementById(id) as E;
const input = get<HTMLInputElement>('question');
const send = get<HTMLButtonElement>('send');

// The address names the conversation, so a reload finds it again.
if (!/^#[\w-]{1,64}$/.test(location.hash)) history.replaceState(null, '', `#${crypto.randomUUID()}`);
addEventListener('hashchange', () => location.reload());
const key = location.hash.slice(1);

const mesh = await createMesh({ mode: 'cluster', ...(await (await fetch('mesh.json')).json()) });
const chat = mesh.agents.get<Chat>('chat', key);
// A call that was under way in a killed process is sent again.
const repeatable = () => ({ idempotencyKey: crypto.randomUUID(), timeoutMs: 60_000 });

/** Shows a question and its answer: from the history if it is there, and otherwise as it is written. */
async function show(turn: Turn, asking?: Promise<unknown>): Promise<void> {
  const answer = element('p', 'answer', turn.answer);
  const note = element('small', 'note');
  get('turns').append(element('li', 'turn', element('p', 'question', turn.question), answer, note));
  if (turn.answer !== undefined) return;
  answer.ariaBusy = 'true';
  try {
    await asking;
    for await (const entry of mesh.streams.get<string>(`chat/${key}/${turn.id}`).read()) {
      if (entry.type === 'item') answer.append(entry.value);
      if (entry.type === 'interrupted') note.textContent = 'The process is gone. Waiting for another…';
      if (entry.type === 'restart') {
        answer.replaceChildren();
        note.textContent = 'Another process began this answer again.';
      }
    }
  } catch (error) {
    note.textContent = `This answer has failed. ${error}`;
  }
  answer.ariaBusy = 'false';
}

/** Strings become text nodes, so nothing that a user or a model writes is taken for HTML. */
function element(tag: string, className: string, ...children: (Node | string | undefined)[]): HTMLElement {
  const made = Object.assign(document.createElement(tag), { className });
  made.append(...children.filter((child) => child !== undefined));
  return made;
}

get('form').onsubmit = async (event) => {
  event.preventDefault();
  const turn = { id: crypto.randomUUID(), question: input.value };
  input.value = '';
  send.disabled = true;
  await show(turn, chat.ask.start(turn, { idempotencyKey: turn.id }));
  send.disabled = false;
};

// The processes, each with a button that kills it.

function showProcesses(): void {
  const home = mesh.registry.lookup(`chat/${key}`)?.node;
  const rows = mesh.registry.query({ capabilities: 'kill' }).map(({ id, node }) => {
    const pid = id.replace('process-', '');
    const kill = element('button', 'kill', `kill -9 ${pid}`);
    kill.onclick = () => void mesh.cast(id, null);
    const role = element('small', 'role', node === home ? 'answers you' : 'stands by');
    return element('li', node === home ? 'answering' : '', element('div', '', `Process ${pid}`, role), kill);
  });
  get('processes').replaceChildren(...rows);
}

void (async () => {
  for await (const _ of mesh.registry.watch()) showProcesses();
})();

try {
  const turns = await chat.history(undefined, repeatable());
  get('state').textContent = 'Ask something, and kill the process that answers.';
  await Promise.all(turns.map((turn) => show(turn)));
  send.disabled = false;
} catch (error) {
  get('state').textContent = `The conversation could not be loaded. ${error}`;
}
