"""The application: a notebook agent for each user, which keeps a summary of every text that it is given."""

import asyncio
import sys
from dataclasses import dataclass, field

import model

import quorate

mesh = quorate.connect()  # python.ts has set QUORATE_URL and QUORATE_TOKEN.


@dataclass
class Notes:
    summaries: list[str] = field(default_factory=list)


@mesh.agent("notebook")
class Notebook(quorate.Agent[Notes]):
    @quorate.durable
    async def add(self, flow: quorate.Flow, text: str) -> list[str]:
        # If this process dies, another finishes the call. A step that has finished does not run again.
        summary = await flow.step("summarize", model.summarize, text, retries=3)
        self.state.summaries.append(summary)
        return self.state.summaries


async def main() -> None:
    if model.IS_SCRIPTED:
        print("The model is scripted. For a real one, put your API key into .env.")
    async with mesh, mesh.serving():
        print("Python is serving.")  # python.ts waits for this line,
        await asyncio.to_thread(sys.stdin.read)  # and closes our input to stop us.


if __name__ == "__main__":
    asyncio.run(main())
