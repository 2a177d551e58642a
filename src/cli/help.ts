/** What `quorate help` explains besides commands: topics and error codes. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Help } from 'commander';
import { exitCodes, exitMeanings } from './exit-codes.ts';

const list = (items: readonly string[]): string => items.map((item) => `- ${item}`).join('\n');

/** Paragraphs of Markdown, which docs/reference also shows. */
export const topics = {
  input: [
    'A value, such as a message or the input of a task, is JSON or plain text. `[bug] Fix login`, `{name} is missing` and `"Login" fails` are plain text. Anything else that starts with `{`, `[` or `"` must be valid JSON. To send such text, or a single dash, write it as a JSON string: `\'"[WIP]"\'`.',
    'Write bytes, dates, bigints and maps as `--json` prints them, for example `{"$date": "2026-01-31T12:00:00Z"}`. So you can pass the output of one command to another. Long integers keep all their digits.',
    'A dash (`-`) reads standard input. It works in place of a value, of criteria or task keys (one on each line), and of a file such as a backup, certificate, token or network key. `--load`, `--encryption-key-file` and `quorate repo` need real files. A value can have up to 64 MiB, and plain text keeps its final line break.',
    'Arguments, standard input and files must be UTF-8, with or without a byte order mark. CRLF becomes LF. Other encodings are refused, and so is a NUL character: write it as `\\u0000` in JSON. The `>` of Windows PowerShell 5 writes UTF-16, so use `| Out-File -Encoding utf8` there.',
  ],
  'exit-codes': [
    'With `--json`, every command prints one JSON value per line. Errors then go to stderr as `{"error": {code, message, data}}`, with what your own code threw in `error.cause`. These are the exit codes:',
    list(
      Object.entries(exitCodes).map(([name, code]) => `**${code}**: ${exitMeanings[name as keyof typeof exitCodes]}`),
    ),
    '`quorate lock` and `quorate claim` otherwise exit with the code of the command that they run, or with 128 + n after signal n. They exit with 126 if it cannot be run, and with 127 if it is not found.',
  ],
  environment: [
    'Every node reads these variables. An option or a flag takes precedence.',
    list([
      '`QUORATE_STATE_DIR`: Where the nodes of this user find each other, and keep their data unless they have a `dataDir`. The default is `quorate` in `$XDG_STATE_HOME`, `~/.local/state` or `%LOCALAPPDATA%`. If it is empty, nodes do not find each other, and store nothing without a `dataDir`.',
      '`QUORATE_LINK`: The line from `quorate invite` or `quorate enrolment create`, which makes a node a site of that hub.',
      '`QUORATE_SITE`: The name under which a device enrols, if its line is an enrolment key.',
      '`QUORATE_LINK_PROXY`: The HTTP proxy through which a site dials its hub, as `http://USER:PASSWORD@HOST:PORT`.',
      '`QUORATE_NEIGHBOURS`: `true` connects a site to its crew, and opens a port for that. So does a list of their addresses, with commas.',
      '`QUORATE_RELEASE`: The version of your application, which labels a node and its runs. Python reads it too.',
      '`QUORATE_NETWORK_KEY`: The network key, in place of `networkKey` or `--network-key-file`.',
      '`QUORATE_THROWAWAY`: `true` lets a node start in production although its data will not last. Production means `NODE_ENV=production`, or a known hosting platform.',
      '`QUORATE_ARCHIVE`: The bucket (`s3://bucket/prefix`) or folder for continuous backups.',
      '`QUORATE_S3_PATH_STYLE`: `true` puts the bucket in the path, and `false` in the host name. The default is `true` if `AWS_ENDPOINT_URL` is set.',
      '`QUORATE_S3_PROVIDER`: `s3`, `gcs` or `tigris`, if the host in `AWS_ENDPOINT_URL` does not tell.',
      '`QUORATE_ENCRYPTION_KEY`: The key that encrypts the data directory and the archive. To change the key, give the new one, a comma, and the old one. An empty value is an error.',
      '`QUORATE_ENCRYPTION_KEY_FILE`: A file with these keys, one on each line. Lines that start with `#` are skipped. Set only one of the two variables.',
      '`QUORATE_RUNTIME_DIR`: The directory of the control sockets, through which commands and Python reach the nodes of this user. The default is `$XDG_RUNTIME_DIR/quorate`, `/run/user/UID/quorate` or `/tmp/quorate-UID`. `TMPDIR` is used only if none of these works. A node moves its socket when a login or logout changes the default. Windows uses named pipes, found through `%LOCALAPPDATA%\\quorate-run`.',
    ]),
    'The command line reads these, but `createMesh` does not:',
    list([
      "`QUORATE_HTTP_TOKEN`: The HTTP API's own token for `quorate up --http`, of at least 16 characters.",
      '`QUORATE_PYTHON`: The interpreter with which `quorate check` loads Python. The command that pip installs sets its own.',
      '`QUORATE_JSON`: With `plain`, commands and tools print a date as a string, and read no tags such as `$date`.',
      '`QUORATE_MCP_SECRET`: The bearer token for `quorate mcp --http` and `quorate up --mcp`. In a terminal, `quorate mcp --http` prints a random one by default.',
    ]),
    '`runMesh` reads these:',
    list([
      '`QUORATE_MONITORING`: The port, or `HOST:PORT`, for health routes, metrics and the dashboard.',
      "`QUORATE_DASHBOARD_TOKEN`: The dashboard's token, of at least 16 characters. As a bearer token, it also opens all of `/readyz?verbose` and `/metrics`. `quorate up` reads it too.",
    ]),
    "Python's `connect` reads these:",
    list([
      '`QUORATE_URL`: The addresses of one or more nodes, separated by commas.',
      "`QUORATE_TOKEN`: The client's access token.",
    ]),
    '`quorate lock` and `quorate claim` set two variables for the command that they run: `QUORATE_LOCK` names what is held, and `QUORATE_TOKEN` is its fencing token.',
  ],
} as const;

/** The location of the page relative to the sources, and relative to the built package. */
const errorPages = ['../..', '..'].map((root) => join(import.meta.dirname, root, 'docs/reference/errors.md'));

/** The explanations are comments in the source, so they are read from the page that is generated from those. */
function explanationOf(word: string): string | undefined {
  const code = word.toUpperCase().replaceAll('-', '_');
  const file = errorPages.find((path) => existsSync(path));
  if (file === undefined) return undefined;
  const sections = readFileSync(file, 'utf8').split(/^#+ /m);
  return sections.find((section) => section.startsWith(`${code}\n`));
}

/** Returns the help on a topic or an error code, or undefined if `word` is neither. */
export function helpOn(word: string, columns: number): string | undefined {
  const markdown = Object.hasOwn(topics, word) ? topics[word as keyof typeof topics].join('\n\n') : explanationOf(word);
  return markdown
    ?.trim()
    .replace(/\[([^\]]+)\]\([^)]+\)/g, '$1')
    .replaceAll('**', '')
    .replace(/.+/g, (line) => {
      const wrapped = new Help().boxWrap(line, Math.min(columns, 80) - 2);
      return line.startsWith('- ') ? wrapped.replaceAll('\n', '\n  ') : wrapped;
    })
    .concat('\n');
}
