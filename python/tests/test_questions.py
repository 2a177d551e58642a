import asyncio

import quorate


async def test_answers_each_question_of_a_task(mesh):
    @mesh.worker("interview")
    async def interview(questions: list[str]) -> list:
        return [await quorate.current().ask_human(question) for question in questions]

    queue = mesh.tasks("interview")
    async with mesh.serving():
        key = await queue.add(["who", "why"])
        for question in ["who", "why"]:
            while (task := await queue.get(key)).question != question:
                await asyncio.sleep(0.01)
            await queue.answer(key, question.upper(), question=task.question_id)
        assert await queue.result(key) == ["WHO", "WHY"]
