// The page is a client. Its token lets it edit one document.
import { keymap } from '@codemirror/view';
import { EditorView, minimalSetup } from 'codemirror';
import { connect, isQuorateError } from 'quorate/client';
import { type ClientDocument, openDocument } from 'quorate/client-documents';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import { element, get, showDemo } from './demo.ts';

const token = () => fetch(`token${location.search}`, { method: 'POST' });
const client = connect(await (await fetch('nodes.json')).json(), { token });
const demo = showDemo();

/** A page that was opened during an outage has no copy to edit, and waits for the connection. */
async function open(): Promise<ClientDocument> {
  for (;;) {
    try {
      return await openDocument(client, 'plan');
    } catch (error) {
      const isOutage = isQuorateError(error) && ['NOT_DELIVERED', 'NO_QUORUM', 'TIMED_OUT'].includes(error.code);
      get('state').textContent = isOutage ? 'Offline. The text opens when the connection is back' : `${error}`;
      get('state').className = 'bad';
      if (!isOutage) throw error;
      await new Promise((resolve) => setTimeout(resolve, 1_000));
    }
  }
}
const plan = await open();
const text = plan.getText('body');
demo.compareWith(() => text.toString());
get('saved').textContent = 'Saved';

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
const colors = ['#1b62b5', '#0f766e', '#b0245f', '#4d6b12'];
plan.awareness.setLocalStateField('user', { name: client.subject, color: colors[plan.clientID % colors.length] });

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
