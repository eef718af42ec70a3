# The `failover sidecar` client for Godot 3. Copy this file into your project; it has no dependencies.
# See docs/engines/sidecar-protocol.md for all messages and their guarantees.
#
# Derive a node from this script (extends "res://failover_client_godot3.gd"). Override the functions in the first
# section and call those in the second. Functions that wait are coroutines:
#     var answer = yield(request({"step": 1}), "completed")
# A response is {"value": ...}, or an error such as {"error": "Refused", "words": "..."}. An error means that the
# operation had no effect, except for "OutcomeUnknown", after which it may have.
extends Node

const PART_SIZE = 30000
const START_S = 30.0

var me = "" # this player's member ID
var player_name = ""
var members = []
var keys = {} # shared by all players; ask("write", {"write": {"key": value}}) updates them
var epoch = null # set only while this player is the host

var _peer = null
var _unparsed_bytes = PoolByteArray()
var _pending_responses = {}
var _last_message_id = 0
var _launching_pid = -1 # the sidecar, until it is connected
var _close_calls = 0
var _restore_parts = PoolStringArray()


class Answer:
	signal done
	var message = {"error": "OutcomeUnknown", "words": "the sidecar disconnected; the outcome is unknown"}


# --- Methods to override. Every player's game calls `restore` and `apply` in the same order ---


# Load a state that `snapshot` returned in any player's game, or the initial state if given null.
func restore(_state):
	pass


# Apply command.body, sent by member command.from, and return the result for the sender.
# Must be deterministic: use only the state and the command, never a clock, an RNG or local settings.
func apply(_command):
	pass


# Return the whole game state as JSON data. Optional for games of up to a few thousand commands.
func snapshot():
	return null


# Return a string that is equal for equal states. Optional; a mismatch triggers a `diverged` message.
func digest():
	return null


# On the host, after start(..., true): propose or refuse a player's request.
func decide(_request):
	pass


# Handle any other message: `ready`, `host_changed`, `members`, `quorum_lost`, `closed`, ...
func on_message(_message):
	pass


# --- Methods and fields for your game to use ---


# Start a sidecar with arguments such as ["--create", "--name", "ada"], and connect to it.
func start(arguments, decides = false, program = "failover"):
	var path = "%s/sidecar-%d.json" % [OS.get_user_data_dir(), OS.get_process_id()]
	Directory.new().remove(path) # a sidecar that was killed may have left this file behind
	var options = ["--ready-file", path, "--parent-pid", str(OS.get_process_id()), "--log-level=warning"]
	_launching_pid = OS.execute(program, ["sidecar"] + options + arguments, false)
	var close_calls = _close_calls
	var file = File.new()
	var until = OS.get_ticks_msec() + 1000 * START_S
	while not file.file_exists(path) and OS.get_ticks_msec() < until:
		yield(get_tree(), "idle_frame")
		if close_calls != _close_calls:
			return _closed_during_startup()
	if file.open(path, File.READ) != OK:
		_kill_launching_sidecar()
		return {"error": "Stopped", "words": "the sidecar did not start; see its standard error output"}
	var endpoint = parse_json(file.get_line())
	return yield(connect_to(endpoint.port, endpoint.token, decides), "completed")


# Connect to a sidecar that is already running.
func connect_to(port, token, decides = false):
	var close_calls = _close_calls
	_peer = StreamPeerTCP.new()
	_peer.connect_to_host("127.0.0.1", int(port))
	while _peer.get_status() == StreamPeerTCP.STATUS_CONNECTING:
		yield(get_tree(), "idle_frame")
		if close_calls != _close_calls:
			return _closed_during_startup()
	_launching_pid = -1
	_peer.set_no_delay(true)
	var answer = yield(ask("hello", {"token": token, "decides": decides}), "completed")
	return answer if close_calls == _close_calls else _closed_during_startup()


# Submit a command for every player's game to apply. The response's value is the result of this game's `apply`.
# Waits through a pause.
func request(body):
	return ask("request", {"body": body, "wait": true})


# Send a message to the sidecar and return its response.
func ask(type, fields = {}):
	var answer = Answer.new()
	_last_message_id += 1
	_pending_responses[_last_message_id] = answer
	if not notify(type, fields, _last_message_id):
		answer.message = {"error": "Closed", "words": "not connected to a sidecar; nothing was sent"}
		answer.call_deferred("emit_signal", "done")
	yield(answer, "done")
	return answer.message


# Send a message without waiting for a response, such as notify("send", {"body": [x, y]}) in every frame.
func notify(type, fields = {}, id = null):
	if not is_connected_to_sidecar():
		return false
	var message = fields.duplicate()
	message["type"] = type
	if id != null:
		message["id"] = id
	return _peer.put_data((to_json(message) + "\n").to_utf8()) == OK


func is_connected_to_sidecar():
	return _peer != null and _peer.get_status() == StreamPeerTCP.STATUS_CONNECTED


# Shut down the sidecar, which hands over first if this player is the host. A pending `start` fails with "Closed".
func close():
	_close_calls += 1
	notify("close")
	_kill_launching_sidecar()


# --- Internals ---


func _notification(what):
	if what == NOTIFICATION_PREDELETE:
		_kill_launching_sidecar()


func _kill_launching_sidecar():
	if _launching_pid > 0:
		OS.kill(_launching_pid)
	_launching_pid = -1


func _closed_during_startup():
	return {"error": "Closed", "words": "the game was closed during startup"}


func _process(_delta):
	if _peer == null or _peer.get_status() == StreamPeerTCP.STATUS_CONNECTING:
		return
	while true:
		var got = _peer.get_partial_data(65536)
		if got[0] != OK:
			_handle_sidecar_closed()
			return
		if got[1].size() == 0:
			return
		_unparsed_bytes.append_array(got[1])
		var end = _unparsed_bytes.size()
		while end > 0 and _unparsed_bytes[end - 1] != 10:
			end -= 1
		if end > 0:
			var text = _unparsed_bytes.subarray(0, end - 1).get_string_from_utf8()
			_unparsed_bytes = _unparsed_bytes.subarray(end, -1) if end < _unparsed_bytes.size() else PoolByteArray()
			for line in text.split("\n", false):
				_dispatch_message(parse_json(line))


func _handle_sidecar_closed():
	_peer = null
	for id in _pending_responses.keys():
		_pending_responses[id].emit_signal("done")
	_pending_responses.clear()
	on_message({"type": "closed"})


func _dispatch_message(message):
	match message.type:
		"command":
			_resolve(message, {"value": apply(message)})
		"answer":
			_resolve(message, message)
		"restore":
			_restore_parts.append(message.part)
			if not message.more:
				var text = _restore_parts.join("")
				_restore_parts = PoolStringArray()
				restore(null if text == "" else parse_json(text))
		"snapshot":
			_send_snapshot(message.index)
		"digest":
			var text = digest()
			if text != null:
				notify("digest", {"index": message.index, "digest": text})
		"ping":
			notify("pong")
		"request":
			decide(message)
		_:
			_update_cached_fields(message)
			on_message(message)


func _update_cached_fields(message):
	match message.type:
		"opened":
			me = message.member
			player_name = message.name
			keys = {}
		"members":
			members = message.members
		"keys":
			for key in message.keys:
				if message.keys[key] == null:
					keys.erase(key)
				else:
					keys[key] = message.keys[key]
		"become_host":
			epoch = message.epoch
		"stop_host":
			epoch = null


func _resolve(message, result):
	var id = int(message.get("id", 0))
	if _pending_responses.has(id):
		var answer = _pending_responses[id]
		_pending_responses.erase(id)
		answer.message = result
		answer.emit_signal("done")


func _send_snapshot(index):
	var state = snapshot()
	if state == null:
		return
	var text = to_json(state)
	for at in range(0, text.length(), PART_SIZE):
		var more = at + PART_SIZE < text.length()
		notify("snapshot", {"index": index, "part": text.substr(at, PART_SIZE), "more": more})
