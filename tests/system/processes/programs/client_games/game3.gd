# The game for client_checks.py, with the client for Godot 3.
extends SceneTree

var game = load("res://failover_client_godot3.gd").new()


func _initialize():
	yield(self, "idle_frame")
	root.add_child(game)
	play()
	while not File.new().file_exists("res://close"):
		yield(self, "idle_frame")
	if OS.get_environment("ABANDON"):
		game.queue_free()
		print("outcome: abandoned")
	else:
		game.close()


func play():
	var options = Array(OS.get_environment("OPTIONS").split(" "))
	var answer = yield(game.start(options, false, OS.get_environment("SIDECAR")), "completed")
	if not answer.has("error"):
		answer = yield(game.request(1), "completed")
	print("outcome: ", answer.get("error", "played"))
