"""The route table of the HTTP API, used both to dispatch requests and to generate the OpenAPI description."""

from failover.http.member_api import dictionary_handlers as kv
from failover.http.member_api import member_handlers as member
from failover.http.member_api import queue_handlers as queue
from failover.http.member_api import recovery_handlers as recovery
from failover.http.member_api.auth import Access
from failover.http.member_api.log_stream import LEVELS
from failover.http.member_api.metrics import metrics
from failover.http.member_api.route import (
    BOOLEAN,
    INTEGER,
    NUMBER,
    OPTIONAL_STRING,
    STRING,
    SUCCESS,
    Body,
    Parameter,
    Route,
    array_of,
    bytes_body,
    events_body,
    json_body,
    object_of,
    text_body,
)
from failover.http.messages import EVENTS, JSON
from failover.machines.dictionary_machine import KEY_SIZE_MAX, VALUE_SIZE_MAX
from failover.machines.queue_machine import BODY_SIZE_MAX, HOLD_MAX_S, HOLD_MIN_S, TOPIC_SIZE_MAX
from failover.machines.service import idempotency_cache

# --- monitoring and administration ---

_STATUS = json_body(
    "The member's status, with IDs in hexadecimal. Only the main fields are listed here",
    name=STRING,
    member=STRING,
    host=OPTIONAL_STRING,
    term=INTEGER,
    applied_index=INTEGER,
    members=array_of(object_of(member=STRING, name=STRING, kind=STRING, is_host=BOOLEAN, is_connected=BOOLEAN)),
)
_NO_COMMANDS = {409: "This member was not started with `failover run` or `failover member`"}
_NO_SUCH_MEMBER = "No member, or more than one, has this name or ID"

_MEMBER_ROUTES = (
    Route(
        "GET",
        "/host",
        member.is_host,
        "Return 200 on the host while its command runs and passes its health checks, and 503 otherwise",
        Access.ANYBODY,
        responses={200: text_body("The service runs here"), 503: text_body("The service does not run here")},
    ),
    Route(
        "GET",
        "/ready",
        member.is_ready,
        "Return 200 once this member has caught up and has its vote, as long as it knows of a host",
        Access.ANYBODY,
        responses={200: text_body("This member is ready"), 503: text_body("This member is not ready")},
    ),
    Route(
        "GET",
        "/live",
        member.is_live,
        "Return 200 if this member is running",
        Access.ANYBODY,
        responses={200: text_body("This member is running")},
    ),
    Route(
        "GET",
        "/status",
        member.status,
        "Get the status of this member and its view of the cluster",
        parameters=(Parameter("query", "confirm", "First check that the host is still responding", BOOLEAN),),
        responses={200: _STATUS},
    ),
    Route(
        "GET",
        "/metrics",
        metrics,
        "Get metrics in the Prometheus text format",
        responses={200: text_body("The metrics")},
    ),
    Route(
        "GET",
        "/log",
        member.follow_log,
        "Stream this member's recent and new log lines as server-sent events",
        parameters=(
            Parameter("query", "level", "Minimum level", {**STRING, "enum": list(LEVELS), "default": "info"}),
        ),
        responses={200: events_body("One event for each log line")},
    ),
)

_ADMINISTRATION_ROUTES = (
    Route(
        "POST",
        "/hand-over",
        member.hand_over,
        "Transfer the host role to another member",
        Access.PROVEN,
        parameters=(Parameter("query", "to", "Name or ID of the member that should become the host"),),
        responses={202: SUCCESS},
        errors={404: _NO_SUCH_MEMBER, 409: "The host refused the transfer"},
    ),
    Route(
        "POST",
        "/members/{id}/remove",
        member.remove,
        "Remove a member from the cluster permanently",
        Access.PROVEN,
        parameters=(Parameter("path", "id", "The member's name or ID", example="ID"),),
        errors={404: _NO_SUCH_MEMBER, 409: "The host refused the removal"},
    ),
    Route(
        "POST",
        "/restart",
        member.restart,
        "Restart the command on the host",
        Access.PROVEN,
        responses={202: SUCCESS},
        errors={409: "The host has no command"},
    ),
    Route(
        "POST",
        "/pause",
        member.pause,
        "Stop starting, restarting and failing over the command, for maintenance",
        Access.PROVEN,
        errors=_NO_COMMANDS,
    ),
    Route("POST", "/resume", member.resume, "End a pause", Access.PROVEN, errors=_NO_COMMANDS),
    Route(
        "POST",
        "/stop",
        member.stop,
        "Stop this member; if it is the host, transfer that role to another member first",
        Access.PROVEN,
        responses={202: SUCCESS},
        errors={409: "This member cannot be stopped over HTTP"},
    ),
)

# --- backup and recovery ---

_RECOVERY = json_body(
    "What this member keeps and loses by continuing alone",
    success=BOOLEAN,
    name=STRING,
    has_host=BOOLEAN,
    last_log_index=INTEGER,
    entries_lost=INTEGER,
    left_behind=array_of(STRING),
    ahead=array_of(STRING),
    ahead_log_index=INTEGER,
    plan=STRING,
)

_RECOVERY_ROUTES = (
    Route(
        "GET",
        "/backup",
        recovery.backup,
        "Download a backup that includes every write acknowledged before the request",
        Access.PROVEN,
        responses={200: bytes_body("The backup, for `failover restore`")},
    ),
    Route(
        "GET",
        "/recover",
        recovery.preview_recovery,
        "Report what a recovery on this member would keep and lose",
        responses={200: _RECOVERY},
    ),
    Route(
        "POST",
        "/recover",
        recovery.recover,
        "Make this member the only member and the host, after a majority of the machines is lost for good",
        Access.PROVEN,
        parameters=(
            Parameter(
                "query",
                "accept_loss",
                "Continue even if committed writes are missing, and give up those of the survivors in `ahead`",
                BOOLEAN,
            ),
            Parameter(
                "query", "plan", "The value from `GET /recover`; fail if the survivors have changed since", STRING
            ),
        ),
        responses={200: _RECOVERY},
        errors={409: "A quorum may still be reachable, or committed writes would be lost"},
    ),
)

# --- the key-value store ---

_STALE = Parameter(
    "query",
    "stale",
    "Read this member's local state without contacting the host; the result may be out of date",
    BOOLEAN,
)
_IDEMPOTENCY_KEY = Parameter(
    "header",
    "Idempotency-Key",
    "A unique key; a write that is retried with the same key is applied only once",
    {**STRING, "maxLength": idempotency_cache.KEY_SIZE_MAX},
)
_KEY_REUSED = {422: "The Idempotency-Key was already used for a different write, or does not suit the condition"}
_FULL = {507: "The size limit of the replicated state has been reached"}
_KEY = Parameter(
    "path",
    "key",
    f"At most {KEY_SIZE_MAX} bytes of UTF-8; may contain slashes",
    {**STRING, "minLength": 1, "maxLength": KEY_SIZE_MAX},
    "color",
)
_IF_MATCH = Parameter(
    "header", "If-Match", "Proceed only if the value has one of these ETags, or with `*`, if it exists"
)
_IF_CHANGED = Parameter("header", "If-None-Match", "Respond with 304 if the value has one of these ETags")
_CONDITIONS = (
    _IF_MATCH,
    Parameter(
        "header",
        "If-None-Match",
        "Proceed only if the value has none of these ETags, or with `*`, if it does not exist",
        {**STRING, "pattern": r'^(\*|[ \t,]*(((W/)?"[^"]*"|[0-9a-fA-F]{32})[ \t]*(,[ \t,]*|$))*)$'},
    ),
)
_UNMET = {412: "The If-Match or If-None-Match condition is false"}
_ETAG = ("ETag", "The hash of the value")
_ENTRY = {
    **object_of(key=STRING, etag=STRING),
    "oneOf": [object_of(value=STRING), object_of(base64={**STRING, "contentEncoding": "base64"})],
}

_DICTIONARY_ROUTES = (
    Route(
        "GET",
        "/kv",
        kv.list_values,
        "List key-value pairs in key order; with `watch`, stream changes as server-sent events",
        parameters=(
            Parameter("query", "prefix", "Return only keys that start with this prefix"),
            Parameter(
                "query",
                "limit",
                "Maximum number of entries",
                {**INTEGER, "minimum": 1, "maximum": kv.LIMIT_MAX, "default": kv.LIMIT},
            ),
            Parameter(
                "query",
                "after",
                "Return only keys after this one; pass `next` from the previous response to get the next page",
            ),
            Parameter(
                "query",
                "watch",
                "Stream the current entries and then each change as server-sent events; `watch=changes` "
                "streams only the changes",
                {**STRING, "enum": ["", "true", "false", "changes"]},
            ),
            _STALE,
            Parameter("header", "Last-Event-ID", "Resume a watch from the last event ID that it sent"),
        ),
        responses={
            200: Body(
                "One page of entries, or with `watch`, a stream of events",
                {JSON: object_of(entries=array_of(_ENTRY), next=OPTIONAL_STRING), EVENTS: STRING},
            )
        },
    ),
    Route(
        "GET",
        "/kv/{key}",
        kv.get_value,
        "Get the value of a key and its ETag",
        parameters=(_KEY, _STALE, _IF_MATCH, _IF_CHANGED),
        responses={
            200: bytes_body("The value", None, _ETAG),
            304: Body("The value matches If-None-Match", headers=(_ETAG,)),
        },
        errors={404: "The key does not exist"} | _UNMET,
    ),
    Route(
        "PUT",
        "/kv/{key}",
        kv.put_value,
        "Set the value of a key",
        parameters=(_KEY, *_CONDITIONS, _IDEMPOTENCY_KEY),
        body=bytes_body(f"The value, at most {VALUE_SIZE_MAX} bytes", "blue"),
        responses={204: Body("The value was written", headers=(_ETAG,))},
        errors=_UNMET | _KEY_REUSED | _FULL,
    ),
    Route(
        "DELETE",
        "/kv/{key}",
        kv.delete_value,
        "Delete a key",
        parameters=(_KEY, *_CONDITIONS, _IDEMPOTENCY_KEY),
        responses={204: Body("The key was deleted, or did not exist")},
        errors=_UNMET | _KEY_REUSED,
    ),
)

# --- the queue ---

_TOPIC_NAME = {
    **STRING,
    "description": f"At most {TOPIC_SIZE_MAX} bytes of UTF-8, not starting with a null character",
    "minLength": 1,
    "maxLength": TOPIC_SIZE_MAX,
    "pattern": r"^[^\x00]",
}
_TOPIC = Parameter("path", "topic", "The topic's name", _TOPIC_NAME, "mail")
_MESSAGE = {"description": f"Any JSON value of at most {BODY_SIZE_MAX} bytes"}
_WAIT = Parameter(
    "query",
    "wait",
    "Seconds to wait for a message",
    {**NUMBER, "minimum": 0, "maximum": queue.WAIT_MAX_S, "default": 0},
)
_HOLD = Parameter(
    "query",
    "hold",
    "Visibility timeout in seconds",
    {**NUMBER, "minimum": HOLD_MIN_S, "maximum": HOLD_MAX_S, "default": queue.HOLD_S},
)
_RECEIPT = {**STRING, "pattern": "^[0-9]{1,18}-[0-9]{1,18}$"}
_TAKEN = Parameter("path", "id", "The `id` that `POST /message/{topic}` returned", _RECEIPT, "4711-4700")
_NO_TOPIC = {404: "The topic does not exist"}
_NO_MESSAGE = {404: "The topic is empty or does not exist"}
_NOT_HELD = {409: "The message was already acknowledged or requeued, or its visibility timeout expired"}

_QUEUE_ROUTES = (
    Route(
        "PUT",
        "/topic",
        queue.make_topic,
        "Create a topic",
        parameters=(_IDEMPOTENCY_KEY,),
        body=json_body("The topic to create", {"topic": "mail"}, topic=_TOPIC_NAME),
        errors={409: "The topic already exists"} | _KEY_REUSED | _FULL,
    ),
    Route(
        "GET",
        "/topic",
        queue.list_topics,
        "List all topics",
        parameters=(_STALE,),
        responses={200: json_body("The topics, sorted by name", success=BOOLEAN, topics=array_of(STRING))},
    ),
    Route(
        "GET",
        "/topic/{topic}",
        queue.count_messages,
        "Count the messages waiting in a topic",
        parameters=(_TOPIC, _STALE),
        responses={200: json_body("The number of messages", success=BOOLEAN, waiting=INTEGER)},
        errors=_NO_TOPIC,
    ),
    Route(
        "DELETE",
        "/topic/{topic}",
        queue.forget_topic,
        "Delete a topic; once its remaining messages are consumed, it is no longer listed and accepts no new ones",
        parameters=(_TOPIC, _IDEMPOTENCY_KEY),
        errors=_KEY_REUSED,
    ),
    Route(
        "PUT",
        "/message",
        queue.put_message,
        "Append a message to a topic",
        parameters=(_IDEMPOTENCY_KEY,),
        body=json_body(
            "The message and its topic", {"topic": "mail", "message": "hello"}, topic=_TOPIC_NAME, message=_MESSAGE
        ),
        errors=_NO_TOPIC | _KEY_REUSED | _FULL,
    ),
    Route(
        "GET",
        "/message/{topic}",
        queue.pop_message,
        "Remove and return the oldest message of a topic",
        parameters=(_TOPIC, _WAIT),
        responses={200: json_body("The message", success=BOOLEAN, message=_MESSAGE)},
        errors=_NO_MESSAGE,
        consumes=True,
    ),
    Route(
        "POST",
        "/message/{topic}",
        queue.borrow_message,
        "Receive the oldest message of a topic; the message is redelivered unless acknowledged within "
        "`hold` seconds",
        parameters=(_TOPIC, _WAIT, _HOLD),
        responses={200: json_body("The message", success=BOOLEAN, id=_RECEIPT, hold=NUMBER, message=_MESSAGE)},
        errors=_NO_MESSAGE,
    ),
    Route(
        "POST",
        "/taken/{id}/done",
        queue.finish_message,
        "Acknowledge a received message, which deletes it",
        parameters=(_TAKEN,),
        errors=_NOT_HELD,
    ),
    Route(
        "POST",
        "/taken/{id}/back",
        queue.return_message,
        "Return a received message to the queue for immediate redelivery",
        parameters=(_TAKEN,),
        errors=_NOT_HELD,
    ),
    Route(
        "POST",
        "/taken/{id}/keep",
        queue.keep_message,
        "Postpone the redelivery of a received message by restarting its visibility timeout",
        parameters=(_TAKEN,),
        errors=_NOT_HELD,
    ),
)

ROUTES = (*_MEMBER_ROUTES, *_DICTIONARY_ROUTES, *_QUEUE_ROUTES, *_ADMINISTRATION_ROUTES, *_RECOVERY_ROUTES)
