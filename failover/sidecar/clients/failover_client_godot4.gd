# A game's side of `failover sidecar`, for Godot 4. Copy this file into your project; it needs nothing else.
# docs/reference/sidecar.md has every message, and says what each of them promises.
#
# Derive a node from this (extends "res://failover_client_godot4.gd"): write the functions of the first part, call
# those of the second: var answer = await request({"step": 1}).
# An answer is {"value": ...}, or {"error": "Refused", "words": "..."}: then it did not happen; only after the error
# "OutcomeUnknown" nobody knows.
extends Node

const PART_SIZE := 30000
const BUFFER_SIZE := 1 << 20
const START_MS := 30000

var me := ""  # this player's member
var player_name := ""
var members := []
var keys := {}  # that all share; ask("write", {"write": {"key": value}}) changes them
var epoch = null  # set while this player's machine hosts

var _socket: WebSocketPeer = null
var _waiting := PackedStringArray()
var _answers := {}
var _last := 0
var _parts := PackedStringArray()


class Answer:
	signal done(result: Dictionary)


# --- what a game writes; `restore` and `apply` are called in the same order in every player's game ---


# Begin from what `snapshot` returned, here or elsewhere; null = from the very beginning.
func restore(_state):
	pass


# Carry out command.body, which command.from asked for, and return the answer for who did.
# Nothing but the state and the command may count: no clock, no dice, no setting of this player.
func apply(_command):
	return null


# Return the whole state, as JSON has it. A game of some thousand commands can do without.
func snapshot():
	return null


# Return a text that is equal where states are equal: then `diverged` is heard if they are not.
func digest():
	return null


# On the host, after start(..., true): propose or refuse what a player asks for.
func decide(_request):
	pass


# Take note of anything else: `ready`, `host_changed`, `members`, `quorum_lost`, `closed`, ...
func hear(_message):
	pass


# --- what a game calls ---


# Start a sidecar, with arguments such as ["--found", "--name", "ada"], and connect. Not in a browser.
func start(arguments: Array, decides := false, program := "failover") -> Dictionary:
	var path := "%s/sidecar-%d.json" % [OS.get_user_data_dir(), OS.get_process_id()]
	DirAccess.remove_absolute(path)  # one that was killed has left it
	var child := OS.create_process(program, ["sidecar", "--ready-file", path] + arguments)
	var until := Time.get_ticks_msec() + START_MS
	while not FileAccess.file_exists(path):
		if child < 0 or not OS.is_process_running(child) or Time.get_ticks_msec() > until:
			return {"error": "Stopped", "words": "the sidecar has not started; its standard error says why"}
		await get_tree().process_frame
	var said: Dictionary = JSON.parse_string(FileAccess.get_file_as_string(path))
	return await connect_to(said.port, said.token, decides)


# Connect to a sidecar that runs already.
func connect_to(port: int, token: String, decides := false) -> Dictionary:
	_socket = WebSocketPeer.new()
	_socket.inbound_buffer_size = BUFFER_SIZE
	_socket.outbound_buffer_size = BUFFER_SIZE
	_socket.connect_to_url("ws://127.0.0.1:%d/game" % port)
	while _socket != null and _socket.get_ready_state() == WebSocketPeer.STATE_CONNECTING:
		await get_tree().process_frame
	return await ask("hello", {"token": token, "decides": decides})


# Have every game apply this; the answer's value is what this one's `apply` returned.
func request(body) -> Dictionary:
	return await ask("request", {"body": body})


# Say something that gets an answer.
func ask(type: String, fields := {}) -> Dictionary:
	_last += 1
	var id := _last
	if not say(type, fields.merged({"id": id})):
		return {"error": "Closed", "words": "there is no connection to a sidecar; nothing happened"}
	var answer := Answer.new()
	_answers[id] = answer
	return await answer.done


# Say something and go on, such as say("send", {"body": [x, y]}), 60 times a second.
func say(type: String, fields := {}) -> bool:
	if not is_connected_to_sidecar():
		return false
	_waiting.append(JSON.stringify(fields.merged({"type": type})))
	_send()
	return true


func is_connected_to_sidecar() -> bool:
	return _socket != null and _socket.get_ready_state() == WebSocketPeer.STATE_OPEN


# Hand over, and end the sidecar.
func close() -> void:
	say("close")


# --- the rest is between this file and the sidecar ---


func _process(_delta: float) -> void:
	if _socket == null:
		return
	_socket.poll()
	while _socket != null and _socket.get_available_packet_count() > 0:
		for line in _socket.get_packet().get_string_from_utf8().split("\n", false):
			_take(JSON.parse_string(line))
	_send()
	if _socket != null and _socket.get_ready_state() == WebSocketPeer.STATE_CLOSED:
		_lose()


func _send() -> void:
	while not _waiting.is_empty() and is_connected_to_sidecar():
		if _socket.get_current_outbound_buffered_amount() > BUFFER_SIZE / 4:
			return  # a large snapshot goes out over several frames
		_socket.send_text(_waiting[0])
		_waiting.remove_at(0)


func _lose() -> void:
	_socket = null
	_waiting.clear()
	var left := _answers.values()
	_answers.clear()
	for answer in left:
		answer.done.emit({"error": "OutcomeUnknown", "words": "the sidecar has gone; it may have happened"})
	hear({"type": "closed"})


func _take(message: Dictionary) -> void:
	match message.type:
		"command":
			_resolve(message, {"value": apply(message)})
		"answer":
			_resolve(message, message)
		"restore":
			_parts.append(message.part)
			if not message.more:
				var text := "".join(_parts)
				_parts.clear()
				restore(null if text == "" else JSON.parse_string(text))
		"snapshot":
			_give_snapshot(message.index)
		"digest":
			var text = digest()
			if text != null:
				say("digest", {"index": message.index, "digest": text})
		"ping":
			say("pong")
		"request":
			decide(message)
		_:
			_keep(message)
			hear(message)


func _keep(message: Dictionary) -> void:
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
	if _answers.has(id):
		var answer: Answer = _answers[id]
		_answers.erase(id)
		answer.done.emit(result)


func _give_snapshot(index: int) -> void:
	var state = snapshot()
	if state == null:
		return
	var text := JSON.stringify(state)
	for at in range(0, text.length(), PART_SIZE):
		var more := at + PART_SIZE < text.length()
		say("snapshot", {"index": index, "part": text.substr(at, PART_SIZE), "more": more})
