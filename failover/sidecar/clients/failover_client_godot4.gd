# The `failover sidecar` client for Godot 4. Copy this file into your project; it has no dependencies.
# See docs/engines/sidecar-protocol.md for all messages and their guarantees.
#
# Derive a node from this script (extends "res://failover_client_godot4.gd"). Override the functions in the first
# section and call those in the second, for example: var answer = await request({"step": 1})
# A response is {"value": ...}, or an error such as {"error": "Refused", "words": "..."}. An error means that the
# operation had no effect, except for "OutcomeUnknown", after which it may have.
extends Node

const PART_SIZE := 30000
const BUFFER_SIZE := 1 << 20
const MESSAGE_SIZE_MAX := 256 * 1024
const START_MS := 30000

var me := ""  # this player's member ID
var player_name := ""
var members := []
var keys := {}  # shared by all players; ask("write", {"write": {"key": value}}) updates them
var epoch = null  # set only while this player is the host

var _socket: WebSocketPeer = null
var _unsent_lines := PackedStringArray()
var _pending_responses := {}
var _last_message_id := 0
var _launching_pid := -1  # the sidecar, until it is connected
var _close_calls := 0
var _restore_parts := PackedStringArray()


class Answer:
	signal done(result: Dictionary)


# --- Methods to override. Every player's game calls `restore` and `apply` in the same order ---


# Load a state that `snapshot` returned in any player's game, or the initial state if given null.
func restore(_state):
	pass


# Apply command.body, sent by member command.from, and return the result for the sender.
# Must be deterministic: use only the state and the command, never a clock, an RNG or local settings.
func apply(_command):
	return null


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


# Start a sidecar with arguments such as ["--create", "--name", "ada"], and connect to it. Not in web exports.
func start(arguments: Array, decides := false, program := "failover") -> Dictionary:
	var path := "%s/sidecar-%d-%d.json" % [OS.get_user_data_dir(), OS.get_process_id(), get_instance_id()]
	DirAccess.remove_absolute(path)  # a sidecar that was killed may have left this file behind
	var options := ["--ready-file", path, "--parent-pid", str(OS.get_process_id()), "--log-level=warning"]
	_launching_pid = OS.create_process(program, ["sidecar"] + options + arguments)
	var close_calls := _close_calls
	var until := Time.get_ticks_msec() + START_MS
	while not FileAccess.file_exists(path):
		if _launching_pid > 0 and not OS.is_process_running(_launching_pid):
			_launching_pid = -1
		if _launching_pid < 0 or Time.get_ticks_msec() > until:
			_kill_launching_sidecar()
			return {"error": "Stopped", "words": "the sidecar did not start; see its standard error output"}
		await get_tree().process_frame
		if close_calls != _close_calls:
			return _closed_during_startup()
	var endpoint: Dictionary = JSON.parse_string(FileAccess.get_file_as_string(path))
	return await connect_to(endpoint.port, endpoint.token, decides)


# Connect to a sidecar that is already running.
func connect_to(port: int, token: String, decides := false) -> Dictionary:
	var close_calls := _close_calls
	_socket = WebSocketPeer.new()
	_socket.inbound_buffer_size = BUFFER_SIZE
	_socket.outbound_buffer_size = BUFFER_SIZE
	_socket.connect_to_url("ws://127.0.0.1:%d/game" % port)
	# Unlike `_process`, this signal also fires while the game is paused, and a subclass cannot override it.
	if not get_tree().process_frame.is_connected(_poll):
		get_tree().process_frame.connect(_poll)
	while _socket != null and _socket.get_ready_state() == WebSocketPeer.STATE_CONNECTING:
		await get_tree().process_frame
		if close_calls != _close_calls:
			return _closed_during_startup()
	_launching_pid = -1
	var answer := await ask("hello", {"token": token, "decides": decides})
	return answer if close_calls == _close_calls else _closed_during_startup()


# Submit a command for every player's game to apply. The response's value is the result of this game's `apply`.
# Waits through a pause.
func request(body) -> Dictionary:
	return await ask("request", {"body": body, "wait": true})


# Send a message to the sidecar and return its response.
func ask(type: String, fields := {}) -> Dictionary:
	# The socket drops a message that exceeds its buffer, so the sidecar could not report the error.
	var size := JSON.stringify(fields).to_utf8_buffer().size()
	if size > MESSAGE_SIZE_MAX:
		return {"error": "MalformedBytes", "words": "a message must be at most %d bytes, got %d" % [MESSAGE_SIZE_MAX, size]}
	_last_message_id += 1
	var id := _last_message_id
	if not notify(type, fields.merged({"id": id})):
		return {"error": "Closed", "words": "not connected to a sidecar; nothing was sent"}
	var answer := Answer.new()
	_pending_responses[id] = answer
	return await answer.done


# Send a message without waiting for a response, such as notify("send", {"body": [x, y]}) in every frame.
func notify(type: String, fields := {}) -> bool:
	if not is_connected_to_sidecar():
		return false
	_unsent_lines.append(JSON.stringify(fields.merged({"type": type})))
	_flush_unsent_lines()
	return true


func is_connected_to_sidecar() -> bool:
	return _socket != null and _socket.get_ready_state() == WebSocketPeer.STATE_OPEN


# Shut down the sidecar, which hands over first if this player is the host. A pending `start` fails with "Closed".
func close() -> void:
	_close_calls += 1
	notify("close")
	_kill_launching_sidecar()


# --- Internals ---


func _notification(what: int) -> void:
	if what == NOTIFICATION_PREDELETE:
		_kill_launching_sidecar()


func _kill_launching_sidecar() -> void:
	if _launching_pid > 0:
		OS.kill(_launching_pid)
	_launching_pid = -1


func _closed_during_startup() -> Dictionary:
	return {"error": "Closed", "words": "the game was closed during startup"}


func _poll() -> void:
	if _socket == null:
		return
	_socket.poll()
	while _socket != null and _socket.get_available_packet_count() > 0:
		for line in _socket.get_packet().get_string_from_utf8().split("\n", false):
			_dispatch_message(JSON.parse_string(line))
	_flush_unsent_lines()
	if _socket != null and _socket.get_ready_state() == WebSocketPeer.STATE_CLOSED:
		_handle_sidecar_closed()


func _flush_unsent_lines() -> void:
	while not _unsent_lines.is_empty() and is_connected_to_sidecar():
		if _socket.get_current_outbound_buffered_amount() > BUFFER_SIZE / 4:
			return  # a large snapshot is sent over several frames
		_socket.send_text(_unsent_lines[0])
		_unsent_lines.remove_at(0)


func _handle_sidecar_closed() -> void:
	_socket = null
	epoch = null
	_unsent_lines.clear()
	var unanswered := _pending_responses.values()
	_pending_responses.clear()
	for answer in unanswered:
		answer.done.emit({"error": "OutcomeUnknown", "words": "the sidecar disconnected; the outcome is unknown"})
	_handle_notification({"type": "closed"})


func _dispatch_message(message: Dictionary) -> void:
	match message.type:
		"command":
			_resolve(message, {"value": apply(message)})
		"answer":
			_resolve(message, message)
		"restore":
			_restore_parts.append(message.part)
			if not message.more:
				var text := "".join(_restore_parts)
				_restore_parts.clear()
				restore(null if text == "" else JSON.parse_string(text))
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
			_handle_notification(message)


# The addon overrides this to emit its signals.
func _handle_notification(message: Dictionary) -> void:
	on_message(message)


func _update_cached_fields(message: Dictionary) -> void:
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


func _resolve(message: Dictionary, result: Dictionary) -> void:
	var id := int(message.get("id", 0))
	if _pending_responses.has(id):
		var answer: Answer = _pending_responses[id]
		_pending_responses.erase(id)
		answer.done.emit(result)


func _send_snapshot(index: int) -> void:
	var state = snapshot()
	if state == null:
		return
	var text := JSON.stringify(state)
	for at in range(0, text.length(), PART_SIZE):
		var more := at + PART_SIZE < text.length()
		notify("snapshot", {"index": index, "part": text.substr(at, PART_SIZE), "more": more})
