# Exercises the addon against its bundled sidecar, and prints what it observes.
extends SceneTree


func _initialize() -> void:
	await process_frame
	print("unset: ", (await new_game("", "ada").create()).error)
	var ada := new_game("org.example.godot", "ada")
	ada.player_joined.connect(func(player): print("joined: ", player.name))
	var code: String = (await ada.create("Ada's game")).value
	print("same code: ", (await ada.get_code()).value == code)
	print("again: ", (await ada.create()).error)

	var stranger := new_game("org.example.other", "eve")
	print("stranger: ", (await stranger.join(code)).error)
	stranger.queue_free()

	var ben := new_game("org.example.godot", "ben")
	var listed := []
	while listed.is_empty():
		listed = (await ben.find_games()).value
	print("listed: ", listed[0].title)
	await ben.join(listed[0].code)
	while ada.players.size() < 2 or ada.host == null:
		await ada.players_changed
	ben.notify("leave")
	print("left: ", (await ada.player_left).name)
	ada.close()
	await ada.closed
	print("closed: ", ada.is_open, " ", ada.players.size())
	quit()


func new_game(id: String, player_name: String) -> FailoverGame:
	var game := FailoverGame.new()
	game.game_id = id
	game.player_name = player_name
	root.add_child(game)
	return game
