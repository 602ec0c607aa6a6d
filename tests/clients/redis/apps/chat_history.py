"""Keeps chats with LangChain: python chat_history.py URL

Each line of the input has a session and texts to add to it. No texts clear it. Each line of the
output has the texts that the session has then.
"""

import json
import sys

# LangChain is large, so it has an environment of its own, which mypy does not see.
from langchain_community import chat_message_histories  # type: ignore[import-not-found]

for line in sys.stdin:
    session, *texts = json.loads(line)
    history = chat_message_histories.RedisChatMessageHistory(session, sys.argv[1], ttl=3600)
    for text in texts:
        history.add_user_message(text)
    if not texts:
        history.clear()
    print(json.dumps([message.content for message in history.messages]), flush=True)
