# A small multiplayer game that uses the sidecar. Start it with: godot3 --path . --create --name=ada
#
# Players walk on a circular street and cannot step onto an occupied cell. Press a or d to step left or right. The
# first player's program prints a ticket, and the others join with --ticket=TICKET. With --bot, the player moves
# automatically. --create, --name, --storage and --ticket are passed to `failover sidecar`. The versions of this game in
# other languages can join the same session.
extends "res://failover_client_godot3.gd"

const CELLS = 24
const COLORS = [Color("c8553d"), Color("2f6690"), Color("588157"), Color("8e5ea2"), Color("b7791f")]

var players = {} # keyed by member ID
var canvas = Node2D.new()
var status_label = Label.new()


# --- game rules, which must be identical for every player ---


func restore(state):
	players = {} if state == null else state


func snapshot():
	return players


func digest():
	var ids = players.keys()
	ids.sort()
	var texts = PoolStringArray()
	for each in ids:
		texts.append("%s %d %d" % [each, players[each].cell, players[each].steps])
	return texts.join(" ")


func apply(command):
	var body = command.body if command.body is Dictionary else {} # the body can be any JSON value
	var raw_step = body.get("step")
	var taken = []
	for each in players.values():
		taken.append(int(each.cell))
	if body.has("name") and not players.has(command.from):
		var free = 0
		while free < CELLS - 1 and taken.has(free):
			free += 1
		players[command.from] = {"name": str(body.name), "cell": free, "steps": 0}
	var step = int(raw_step) if typeof(raw_step) in [TYPE_INT, TYPE_REAL] else 0
	if not players.has(command.from) or not step in [-1, 1]:
		return "type a or d"
	var player = players[command.from]
	var cell = (int(player.cell) + step + CELLS) % CELLS
	if taken.has(cell):
		return "that cell is occupied"
	player.cell = cell
	player.steps += 1
	return "step %d" % player.steps


# --- display ---


func _ready():
	add_child(canvas)
	add_child(status_label)
	canvas.position = Vector2(400, 300)
	status_label.rect_position = Vector2(20, 20)
	canvas.connect("draw", self, "_draw_street")
	var arguments = Array(OS.get_cmdline_args())
	var is_bot = arguments.has("--bot")
	var options = []
	for each in arguments:
		if each in ["--create"] or each.begins_with("--name=") or each.begins_with("--storage=") or each.begins_with("--ticket="):
			options.append(each)
	var answer = yield(start(options), "completed")
	if answer.has("error"):
		return show_status(answer.words)
	yield(request({"name": player_name}), "completed")
	if arguments.has("--create"):
		answer = yield(ask("invite", {"uses": 8}), "completed")
		show_status("ticket: %s" % answer.get("value"))
	while is_bot and is_connected_to_sidecar():
		yield(step(-1 if randf() < 0.5 else 1), "completed")
		yield(get_tree().create_timer(0.02), "timeout")


func _unhandled_key_input(event):
	if event.pressed and event.scancode in [KEY_A, KEY_D]:
		step(-1 if event.scancode == KEY_A else 1)


func step(direction):
	var started = OS.get_ticks_msec()
	var answer = yield(request({"step": direction}), "completed")
	show_status("%s, %d ms" % [answer.get("value", answer.get("words")), OS.get_ticks_msec() - started])


func on_message(message):
	if message.type == "host_changed" and message.reason != "founded":
		show_status("%s hosts: %d ms" % [message.name, message.silence_ms + message.election_ms])
	canvas.update()


func show_status(line):
	print(line)
	status_label.text = line
	canvas.update()


func _draw_street():
	for cell in CELLS:
		canvas.draw_circle(Vector2(0, -240).rotated(TAU * cell / CELLS), 18, Color("343b43"))
	for each in members:
		if each.is_host:
			canvas.draw_string(status_label.get_font("font"), Vector2(-40, -30), "%s hosts" % each.name)
	var number = 0
	for member_id in players:
		var place = Vector2(0, -240).rotated(TAU * players[member_id].cell / CELLS)
		canvas.draw_circle(place, 26, COLORS[number % COLORS.size()])
		var text = "%s %d" % [players[member_id].name, players[member_id].steps]
		canvas.draw_string(status_label.get_font("font"), Vector2(-40, 20 * number), text, COLORS[number % COLORS.size()])
		number += 1
