/** @jsxImportSource react */
import { convertFileListToFileUIParts, type FileUIPart } from 'ai';
import { useRef, useState } from 'react';

/** As data URLs, files grow by a third. They must fit into the `maxBytes` of the token. */
const maxMegabytes = 11;

interface Props {
  onSend: ((message: { text: string; files: FileUIPart[] }) => unknown) | undefined;
  onStop: (() => unknown) | undefined;
}

export function Composer({ onSend, onStop }: Props) {
  const picker = useRef<HTMLInputElement>(null);
  const [files, setFiles] = useState<FileUIPart[]>([]);
  const isTooLarge = files.reduce((sum, { url }) => sum + 0.75 * url.length, 0) > maxMegabytes * 1e6;

  async function attach(input: HTMLInputElement) {
    const chosen = await convertFileListToFileUIParts(input.files ?? undefined);
    input.value = '';
    // A browser gives no type to a file whose extension it does not know.
    const typed = chosen.map((file) => ({ ...file, mediaType: file.mediaType || 'application/octet-stream' }));
    setFiles((earlier) => [...earlier, ...typed]);
  }

  function send(form: FormData) {
    onSend?.({ text: String(form.get('text')), files });
    setFiles([]);
  }

  return (
    <>
      <div className="ideas">
        {files.map(({ filename }, at) => (
          <button
            type="button"
            key={at}
            aria-label={`Remove ${filename}`}
            onClick={() => setFiles(files.toSpliced(at, 1))}
          >
            {filename} ×
          </button>
        ))}
        {isTooLarge && <p role="alert">A message can have {maxMegabytes} MB of files.</p>}
      </div>
      <form action={send}>
        <input ref={picker} type="file" multiple hidden onChange={({ target }) => attach(target)} />
        <button type="button" onClick={() => picker.current?.click()}>
          Attach
        </button>
        <input
          name="text"
          aria-label="Message"
          placeholder={onStop ? 'Add a wish' : 'Ask something'}
          autoComplete="off"
          required={!files.length}
        />
        <button type="button" hidden={!onStop} onClick={onStop}>
          Stop
        </button>
        <button type="submit" className="primary" disabled={!onSend || isTooLarge}>
          Send
        </button>
      </form>
    </>
  );
}
