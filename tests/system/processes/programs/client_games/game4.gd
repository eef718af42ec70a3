# The game for client_checks.py, with the addon and thus the client for Godot 4.
extends SceneTree

var game = load("res://failover_game.gd").new()


func _initialize():
	await process_frame
	root.add_child(game)
	play()
	while not FileAccess.file_exists("res://close"):
		await process_frame
	if OS.get_environment("ABANDON"):
		game.queue_free()
		print("outcome: abandoned")
	else:
		game.close()


func play():
	game.game_id = "test"
	game.sidecar_program = OS.get_environment("SIDECAR")
	game.sidecar_arguments = OS.get_environment("OPTIONS").split(" ")
	var answer = await game.resume()
	if not answer.has("error"):
		var size := OS.get_environment("BODY_SIZE").to_int()
		answer = await game.request("x".repeat(size))
	print("outcome: ", answer.get("error", "played"), " ", answer.get("words", ""))
