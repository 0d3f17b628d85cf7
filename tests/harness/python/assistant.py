"""Follows `quorate demo` through `quorate mcp`, with the official SDK's client.

    assistant.py QUORATE CONFIG

Starts before the demo. Prints a line with the tools' names, and then one with the replies that show the refused stop
and the bad deploy.
"""

import asyncio
import json
import sys

from mcp import Client, StdioServerParameters

POLL_S = 0.5


async def call(client, tool, **arguments):
    answer = await client.call_tool(tool, arguments)
    text = answer.content[0].text
    if answer.is_error:
        raise RuntimeError(f"{tool}: {text}")
    return json.loads(text)["result"]


async def until(find, client):
    while (found := await find(client)) is None:
        await asyncio.sleep(POLL_S)
    return found


async def available_quorum(client):
    try:
        quorums = (await call(client, "quorums"))["quorums"]
    except RuntimeError as error:
        print(f"waiting for the demo: {error}", file=sys.stderr)
        return None
    return next((quorum for quorum in quorums if quorum["status"] == "available"), None)


async def refused_stop(client):
    """Asks about a working member while another one is down."""
    for quorum in (await call(client, "quorums"))["quorums"]:
        if quorum["status"] != "at_risk":
            continue
        working = [member["node"] for member in quorum["members"] if member["state"] == "voting"]
        answer = await call(client, "ok_to_stop", nodes=working[:1])
        if not answer["safe"]:
            return answer
    return None


async def bad_deploy(client):
    """Asks for the cause of the outermost service's alert."""
    for alert in (await call(client, "alerts", state=["firing"]))["alerts"]:
        if alert["labels"].get("service") != "gateway":
            continue
        ranking = await call(client, "why", alert=alert["id"])
        if ranking["found"]:
            return ranking
    return None


async def main(program, config):
    async with Client(StdioServerParameters(command=program, args=["mcp", "--config", config])) as client:
        print(json.dumps([tool.name for tool in (await client.list_tools()).tools]), flush=True)
        await until(available_quorum, client)

        found = {"stop": await until(refused_stop, client)}
        found["why"] = await until(bad_deploy, client)
        found["events"] = await call(client, "events", service="shop", kind="deploy")
        found["logs"] = await call(client, "logs", service=["shop"], level="error", limit=1)
    print(json.dumps(found))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
