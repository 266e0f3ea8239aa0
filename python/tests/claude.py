"""Answers a request to Anthropic's API with a stream, for the tests of the support example."""

import json


def stream_reply(handler, pieces, refund=None):
    """Sends each piece of the model's text as soon as `pieces` yields it, and then any request for a refund."""
    handler.send_response(200)
    handler.send_header("content-type", "text/event-stream")
    handler.end_headers()

    def send(kind, **fields):
        handler.wfile.write(f"event: {kind}\ndata: {json.dumps({'type': kind, **fields})}\n\n".encode())

    usage = {"input_tokens": 9, "output_tokens": 9}
    send("message_start", message={"type": "message", "role": "assistant", "content": [], "usage": usage})
    send("content_block_start", index=0, content_block={"type": "text", "text": ""})
    for piece in pieces:
        send("content_block_delta", index=0, delta={"type": "text_delta", "text": piece})
    send("content_block_stop", index=0)
    if refund:
        call = {"type": "tool_use", "id": "call-1", "name": "refund", "input": {}}
        send("content_block_start", index=1, content_block=call)
        send("content_block_delta", index=1, delta={"type": "input_json_delta", "partial_json": json.dumps(refund)})
        send("content_block_stop", index=1)
    send("message_delta", delta={"stop_reason": "tool_use" if refund else "end_turn"}, usage=usage)
    send("message_stop")
