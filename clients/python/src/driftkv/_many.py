"""Reads or writes many keys over Sessions, one for each node that is asked.

The keys go in waves. Each key is retried like a single call, until no key of its wave has succeeded
for a timeout. When the cluster is unavailable for all keys of a wave, the later ones are not
sent.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, TypeVar

from driftkv import _errors as errors
from driftkv import _kv as kv
from driftkv import _maps as maps
from driftkv import _values as values
from driftkv._arguments import Data, Key, Ttl, encode, refuse_single, ttl_ms
from driftkv._cluster import Scope
from driftkv._retry import ATTEMPT_LEAST, Attempts, node_timeout_ms, pause
from driftkv._status import Failure, from_node
from driftkv._steps import Answers, Pause, Sessions, Steps

WAVE_KEYS_MAX = 1_000
_WAVE_BYTES_MAX = 8 << 20

_Name = TypeVar("_Name")


class _Item:
    """One request of a wave. Its outcome is the reply or an error."""

    def __init__(self, scope: Scope, message: kv.SessionRequest) -> None:
        self.message = message
        self.request = getattr(message, message.WhichOneof("request") or "")
        if message.HasField("update"):
            route = scope.cluster.router.route(maps.hashed(scope), self.request.key, False)
        else:
            route = values.route(scope, self.request)
        self.attempts = Attempts(scope.cluster, self.request, route)
        self.outcome: kv.SessionReply | errors.Error | None = None


def get_many(
    scope: Scope, keys: Iterable[Key], merge: values.Callback | None
) -> Steps[dict[Key, bytes | None]]:
    refuse_single("keys", keys)
    encoded = {key: encode("a key", key) for key in keys}
    messages = {
        key: kv.SessionRequest(get=values.get_request(scope, key)) for key in encoded.values()
    }
    outcomes = yield from _send_all(scope, messages)
    results: dict[Key, bytes | None] = {}
    failed: dict[Key, errors.Error] = {}
    for key, data in encoded.items():
        outcome = outcomes[data]
        if isinstance(outcome, errors.Error):
            failed[key] = outcome
            continue
        try:
            siblings = [sibling.value for sibling in outcome.get.siblings]
            results[key] = yield from values.single(data, siblings, merge)
        except errors.Siblings as error:
            failed[key] = error
    if failed:
        raise errors.Incomplete(results, failed)
    return results


def put_many(
    scope: Scope, pairs: Mapping[Any, Data] | Iterable[tuple[Data, Data]], ttl: Ttl
) -> Steps[None]:
    life_ms = ttl_ms(ttl)
    encoded: dict[Data, bytes] = {}
    # Only the last value of a key is sent, because puts of one Session would be concurrent.
    messages: dict[bytes, kv.SessionRequest] = {}
    for key, value in pairs.items() if isinstance(pairs, Mapping) else pairs:
        request = values.put_request(scope, key, value, life_ms)
        encoded[key], messages[request.key] = request.key, kv.SessionRequest(put=request)
    yield from _write_all(scope, encoded, messages)


def delete_many(scope: Scope, keys: Iterable[Data]) -> Steps[None]:
    refuse_single("keys", keys)
    encoded = {key: encode("a key", key) for key in keys}
    messages = {key: _removal(scope, key, False) for key in encoded.values()}
    yield from _write_all(scope, encoded, messages)


def clear(scope: Scope, prefix: Data) -> Steps[int]:
    """Deletes the values and maps page by page, and returns their number."""
    listing, count = values.Listing(scope, prefix, kinds="both"), 0
    try:
        while listing.has_more:
            page = yield from listing.next_page()
            messages = {at: _removal(scope, one.key, one.is_map) for at, one in enumerate(page)}
            outcomes = (yield from _send_all(scope, messages)).values()
            failed = [outcome for outcome in outcomes if isinstance(outcome, errors.Error)]
            count += len(page) - len(failed)
            if failed:
                failed[0].maybe_applied = any(error.maybe_applied for error in failed)
                raise failed[0]
    except errors.Error as error:
        error.maybe_applied |= count > 0
        raise
    return count


def _removal(scope: Scope, key: bytes, is_map: bool) -> kv.SessionRequest:
    if is_map:
        message = kv.SessionRequest(update=kv.UpdateRequest(key=key, clear=True))
    else:
        delete = kv.DeleteRequest(key=key, intent=kv.INTENT_OVERWRITE_ALL)
        message = kv.SessionRequest(delete=delete)
    values.identify(scope, message.update if is_map else message.delete)
    return message


def _write_all(
    scope: Scope, encoded: dict[Data, bytes], messages: dict[bytes, kv.SessionRequest]
) -> Steps[None]:
    outcomes = yield from _send_all(scope, messages)
    by_key = {key: outcomes[data] for key, data in encoded.items()}
    failed = {key: error for key, error in by_key.items() if isinstance(error, errors.Error)}
    if failed:
        raise errors.Incomplete({key: None for key in by_key if key not in failed}, failed)


def _send_all(
    scope: Scope, messages: dict[_Name, kv.SessionRequest]
) -> Steps[dict[_Name, kv.SessionReply | errors.Error]]:
    outcomes: list[kv.SessionReply | errors.Error] = []
    for wave in _waves(messages.values()):
        items = [_Item(scope, message) for message in wave]
        yield from _send_wave(scope, items)
        ended = [item.attempts.error() if item.outcome is None else item.outcome for item in items]
        outcomes += ended
        if all(isinstance(outcome, errors.Unavailable) for outcome in ended):
            reason = "not sent, because the cluster was unavailable for the keys before it"
            outcomes += [errors.NoAnswer(reason) for _ in range(len(messages) - len(outcomes))]
            break
    return dict(zip(messages, outcomes))


def _waves(messages: Iterable[kv.SessionRequest]) -> Iterator[list[kv.SessionRequest]]:
    wave: list[kv.SessionRequest] = []
    size = 0
    for message in messages:
        if len(wave) == WAVE_KEYS_MAX or size >= _WAVE_BYTES_MAX:
            yield wave
            wave, size = [], 0
        wave.append(message)
        size += message.ByteSize()
    if wave:
        yield wave


def _send_wave(scope: Scope, items: list[_Item]) -> Steps[None]:
    """Gives each item its outcome, unless a timeout passes without progress."""
    cluster, traceparent = scope.cluster, scope.settings.trace()
    deadline = cluster.clock() + scope.settings.timeout
    for number, item in enumerate(items):
        item.message.id, item.message.traceparent = number, traceparent
    while (now := cluster.clock()) < deadline:
        yield from cluster.start_chores()
        wait, extension = items[0].attempts.times(deadline - now)
        timeout_ms = node_timeout_ms(wait + extension)
        groups: dict[str, list[_Item]] = {}
        for item in items:
            item.request.options.timeout_ms = timeout_ms
            groups.setdefault(item.attempts.address, []).append(item)
        ca, metadata = cluster.access(now)
        requests = {address: [item.message for item in group] for address, group in groups.items()}
        answers: list[Answers] = yield Sessions(requests, ca, wait, metadata, extension)
        for (address, group), answer in zip(groups.items(), answers):
            # Errors are no progress, or a node could keep the batch busy for ever.
            if any(not reply.HasField("error") for reply in answer.replies):
                # A Session may have waited a whole timeout, and a new connection needs time too.
                left = max(scope.settings.timeout - answer.age, scope.settings.timeout / 2)
                deadline = max(deadline, cluster.clock() + left)
            for item, failure in _settle(scope, address, group, answer):
                if not item.attempts.after(failure, wait, metadata):
                    item.outcome = item.attempts.error()
        items = [item for item in items if item.outcome is None]
        if not items:
            return
        seconds = pause(max(item.attempts.count for item in items))
        if cluster.clock() + seconds + ATTEMPT_LEAST >= deadline:
            return
        yield Pause(seconds)


def _settle(
    scope: Scope, address: str, group: list[_Item], answers: Answers
) -> Iterator[tuple[_Item, Failure]]:
    """Gives the items their replies, and yields those that have failed."""
    router = scope.cluster.router
    waiting = {item.message.id: item for item in group}
    for reply in answers.replies:
        item = waiting.pop(reply.id, None)
        if item is None:
            continue
        if reply.HasField("error"):
            yield item, from_node(reply.error)
            continue
        item.outcome = reply
        version = getattr(reply, reply.WhichOneof("reply") or "put").layout_version
        if version > router.version_heard:
            router.on_version(version)
    failure = answers.failure or Failure(errors.NoAnswer, f"{address} ended the session", True)
    unanswered = list(waiting.values())
    if failure.kind is errors.TooLarge and unanswered:
        # The node stops reading at a request that is too large. The others are simply sent again.
        unanswered = [max(unanswered, key=lambda item: item.message.ByteSize())]
    for item in unanswered:
        yield item, failure
