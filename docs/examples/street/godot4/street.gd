# A small multiplayer game that uses the sidecar. Start it with: godot --path . -- --create --name ada
#
# Players walk on a circular street and cannot step onto an occupied cell. Press a or d to step left or right. The
# first player's program prints a ticket, and the others join with --ticket TICKET. With --bot, the player moves
# automatically. All other arguments are passed to `failover sidecar`. The versions of this game in
# other languages can join the same session.
extends "res://failover_client_godot4.gd"

const CELLS := 24
const COLORS := [Color("c8553d"), Color("2f6690"), Color("588157"), Color("8e5ea2"), Color("b7791f")]

var players := {}  # keyed by member ID
var canvas := Node2D.new()
var status_label := Label.new()


# --- game rules, which must be identical for every player ---


func restore(state):
	players = {} if state == null else state


func snapshot():
	return players


func digest():
	var ids := players.keys()
	ids.sort()
	return " ".join(ids.map(func(each): return "%s %d %d" % [each, players[each].cell, players[each].steps]))


func apply(command):
	var body = command.body if command.body is Dictionary else {} # the body can be any JSON value
	var raw_step = body.get("step")
	var taken := players.values().map(func(each): return int(each.cell))
	if body.has("name") and not players.has(command.from):
		var free := 0
		while free < CELLS - 1 and taken.has(free):
			free += 1
		players[command.from] = {"name": str(body.name), "cell": free, "steps": 0}
	var direction := int(raw_step) if typeof(raw_step) in [TYPE_INT, TYPE_FLOAT] else 0
	if not players.has(command.from) or absi(direction) != 1:
		return "type a or d"
	var player: Dictionary = players[command.from]
	var cell := posmod(int(player.cell) + direction, CELLS)
	if taken.has(cell):
		return "that cell is occupied"
	player.cell = cell
	player.steps += 1
	return "step %d" % player.steps


# --- display ---


func _ready() -> void:
	add_child(canvas)
	add_child(status_label)
	canvas.position = Vector2(400, 300)
	status_label.position = Vector2(20, 20)
	canvas.draw.connect(_draw_street)
	var arguments := Array(OS.get_cmdline_user_args())
	play(await start(arguments.filter(func(each): return each != "--bot")), arguments)


func play(answer: Dictionary, arguments: Array) -> void:
	if answer.has("error"):
		return show_status(answer.words)
	await request({"name": player_name})
	if arguments.has("--create"):
		show_status("ticket: %s" % (await ask("invite", {"uses": 8})).get("value"))
	while arguments.has("--bot") and is_connected_to_sidecar():
		await step([-1, 1].pick_random())
		await get_tree().create_timer(0.02).timeout


func _unhandled_key_input(event: InputEvent) -> void:
	if event.pressed and event.keycode in [KEY_A, KEY_D]:
		step(-1 if event.keycode == KEY_A else 1)


func step(direction: int) -> void:
	var started := Time.get_ticks_msec()
	var answer := await request({"step": direction})
	show_status("%s, %d ms" % [answer.get("value", answer.get("words")), Time.get_ticks_msec() - started])


func on_message(message):
	if message.type == "host_changed" and message.reason != "founded":
		show_status("%s hosts: %d ms" % [message.name, message.silence_ms + message.election_ms])
	canvas.queue_redraw()


func show_status(line: String) -> void:
	print(line)
	status_label.text = line
	canvas.queue_redraw()


func _draw_street() -> void:
	for cell in CELLS:
		canvas.draw_circle(Vector2(0, -240).rotated(TAU * cell / CELLS), 18, Color("343b43"))
	for each in members:
		if each.is_host:
			canvas.draw_string(ThemeDB.fallback_font, Vector2(-40, -30), "%s hosts" % each.name)
	var number := 0
	for member_id in players:
		var color: Color = COLORS[number % COLORS.size()]
		canvas.draw_circle(Vector2(0, -240).rotated(TAU * players[member_id].cell / CELLS), 26, color)
		var text := "%s %d" % [players[member_id].name, players[member_id].steps]
		canvas.draw_string(ThemeDB.fallback_font, Vector2(-40, 20 * number), text, HORIZONTAL_ALIGNMENT_LEFT, -1, 16, color)
		number += 1
