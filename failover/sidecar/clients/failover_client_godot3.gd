# A game's side of `failover sidecar`, for Godot 3. Copy this file into your project; it needs nothing else.
# docs/reference/sidecar.md has every message, and says what each of them promises.
#
# Derive a node from this (extends "res://failover_client_godot3.gd"): write the functions of the first part, call
# those of the second. What waits is a coroutine: var answer = yield(request({"step": 1}), "completed").
# An answer is {"value": ...}, or {"error": "Refused", "words": "..."}: then it did not happen; only after the error
# "OutcomeUnknown" nobody knows.
extends Node

const PART_SIZE = 30000
const START_S = 30.0

var me = "" # this player's member
var player_name = ""
var members = []
var keys = {} # that all share; ask("write", {"write": {"key": value}}) changes them
var epoch = null # set while this player's machine hosts

var _peer = null
var _rest = PoolByteArray()
var _answers = {}
var _last = 0
var _parts = PoolStringArray()


class Answer:
	signal done
	var message = {"error": "OutcomeUnknown", "words": "the sidecar has gone; it may have happened"}


# --- what a game writes; `restore` and `apply` are called in the same order in every player's game ---


# Begin from what `snapshot` returned, here or elsewhere; null = from the very beginning.
func restore(_state):
	pass


# Carry out command.body, which command.from asked for, and return the answer for who did.
# Nothing but the state and the command may count: no clock, no dice, no setting of this player.
func apply(_command):
	pass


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


# Start a sidecar, with arguments such as ["--found", "--name", "ada"], and connect.
func start(arguments, decides = false, program = "failover"):
	var path = "%s/sidecar-%d.json" % [OS.get_user_data_dir(), OS.get_process_id()]
	Directory.new().remove(path) # one that was killed has left it
	OS.execute(program, ["sidecar", "--ready-file", path] + arguments, false)
	var file = File.new()
	var until = OS.get_ticks_msec() + 1000 * START_S
	while not file.file_exists(path) and OS.get_ticks_msec() < until:
		yield(get_tree(), "idle_frame")
	if file.open(path, File.READ) != OK:
		return {"error": "Stopped", "words": "the sidecar has not started; its standard error says why"}
	var said = parse_json(file.get_line())
	return yield(connect_to(said.port, said.token, decides), "completed")


# Connect to a sidecar that runs already.
func connect_to(port, token, decides = false):
	_peer = StreamPeerTCP.new()
	_peer.connect_to_host("127.0.0.1", int(port))
	while _peer.get_status() == StreamPeerTCP.STATUS_CONNECTING:
		yield(get_tree(), "idle_frame")
	_peer.set_no_delay(true)
	return yield(ask("hello", {"token": token, "decides": decides}), "completed")


# Have every game apply this; the answer's value is what this one's `apply` returned.
func request(body):
	return ask("request", {"body": body})


# Say something that gets an answer.
func ask(type, fields = {}):
	var answer = Answer.new()
	_last += 1
	_answers[_last] = answer
	if not say(type, fields, _last):
		answer.message = {"error": "Closed", "words": "there is no connection to a sidecar; nothing happened"}
		answer.call_deferred("emit_signal", "done")
	yield(answer, "done")
	return answer.message


# Say something and go on, such as say("send", {"body": [x, y]}), 60 times a second.
func say(type, fields = {}, id = null):
	if not is_connected_to_sidecar():
		return false
	var message = fields.duplicate()
	message["type"] = type
	if id != null:
		message["id"] = id
	return _peer.put_data((to_json(message) + "\n").to_utf8()) == OK


func is_connected_to_sidecar():
	return _peer != null and _peer.get_status() == StreamPeerTCP.STATUS_CONNECTED


# Hand over, and end the sidecar.
func close():
	say("close")


# --- the rest is between this file and the sidecar ---


func _process(_delta):
	if _peer == null or _peer.get_status() == StreamPeerTCP.STATUS_CONNECTING:
		return
	while true:
		var got = _peer.get_partial_data(65536)
		if got[0] != OK:
			_lose()
			return
		if got[1].size() == 0:
			return
		_rest.append_array(got[1])
		var end = _rest.size()
		while end > 0 and _rest[end - 1] != 10:
			end -= 1
		if end > 0:
			var text = _rest.subarray(0, end - 1).get_string_from_utf8()
			_rest = _rest.subarray(end, -1) if end < _rest.size() else PoolByteArray()
			for line in text.split("\n", false):
				_take(parse_json(line))


func _lose():
	_peer = null
	for id in _answers.keys():
		_answers[id].emit_signal("done")
	_answers.clear()
	hear({"type": "closed"})


func _take(message):
	match message.type:
		"command":
			_resolve(message, {"value": apply(message)})
		"answer":
			_resolve(message, message)
		"restore":
			_parts.append(message.part)
			if not message.more:
				var text = _parts.join("")
				_parts = PoolStringArray()
				restore(null if text == "" else parse_json(text))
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


func _keep(message):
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
	if _answers.has(id):
		var answer = _answers[id]
		_answers.erase(id)
		answer.message = result
		answer.emit_signal("done")


func _give_snapshot(index):
	var state = snapshot()
	if state == null:
		return
	var text = to_json(state)
	for at in range(0, text.length(), PART_SIZE):
		var more = at + PART_SIZE < text.length()
		say("snapshot", {"index": index, "part": text.substr(at, PART_SIZE), "more": more})
