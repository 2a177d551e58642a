export type Model = (prompt: string, signal: AbortSignal) => Promise<string>;

/** Asks a server that has OpenAI's chat API, such as llama.cpp's. */
export function modelAt(url: string): Model {
  return async (prompt, signal) => {
    const response = await fetch(`${url}/chat/completions`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ messages: [{ role: 'user', content: prompt }], max_tokens: 16, stop: ['\n'] }),
      signal,
    });
    if (!response.ok) throw new Error(`The model answered ${response.status}: ${await response.text()}`);
    const { choices } = (await response.json()) as { choices: [{ message: { content: string } }] };
    return choices[0].message.content.trim();
  };
}

/** Quotes eight words of the prompt. The shorter the instruction, the more of them come from the story. */
export const standIn: Model = async (prompt) => prompt.split(/\s+/).slice(3, 11).join(' ');
