// The page is a client. Its token lets it edit one document.
import { keymap } from '@codemirror/view';
import { EditorView, minimalSetup } from 'codemirror';
import { connect } from 'quorate/client';
import { openDocument } from 'quorate/client-documents';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import { element, get, showDemo } from './demo.ts';

const token = () => fetch(`token${location.search}`, { method: 'POST' });
const client = connect(await (await fetch('nodes.json')).json(), { token });
const plan = await openDocument(client, 'plan').catch((error) => {
  get('state').textContent = error.message;
  throw error;
});
const text = plan.getText('body');

new EditorView({
  parent: get('editor'),
  doc: text.toString(),
  extensions: [
    keymap.of(yUndoManagerKeymap), // Undo takes back only what you typed.
    minimalSetup,
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-label': 'The plan' }),
    yCollab(text, plan.awareness),
  ],
});

// Who is here.
plan.awareness.on('change', () => {
  const users = [...plan.awareness.getStates().values()].filter((state) => state['user']);
  // A user can claim any name, but the node sets `$subject`.
  get('people').replaceChildren(...users.map(({ $subject, user }) => element('li', $subject ?? user.name, user.color)));
});
const name = new URLSearchParams(location.search).get('name') ?? 'Guest';
const colors = ['#1b62b5', '#0f766e', '#b0245f', '#4d6b12'];
plan.awareness.setLocalStateField('user', { name, color: colors[plan.clientID % colors.length] });

// Whether the others can see what you type.
function showState(isSynced: boolean): void {
  get('state').textContent = isSynced ? 'Connected' : (plan.error?.message ?? 'Offline');
  get('state').className = isSynced ? 'good' : 'bad';
}
plan.on('sync', showState);
plan.on('destroy', () => showState(false));
showState(plan.isSynced);

// Whether a reload would lose anything.
let changes = 0;
plan.on('update', async () => {
  if (plan.isSaved) return;
  const change = ++changes;
  get('saved').textContent = 'Saving…';
  try {
    await plan.saved();
    if (change === changes) get('saved').textContent = 'Saved';
  } catch (error) {
    get('saved').textContent = `Not saved. ${error}`;
  }
});

addEventListener('beforeunload', (event) => plan.isSaved || event.preventDefault());

showDemo(() => text.toString());
