/** Type declarations for `/failover.js`, with which a web page plays in a room as a guest. */

/**
 * Connect to the room that served this page. Returns at once, and emits "change" whenever there is news.
 *
 * With `replay`, a newly loaded page also receives the guest's recent game events, which suits a log.
 */
export function connect<View = any, Lobby = any>(options?: { replay?: boolean }): Room<View, Lobby>;

/**
 * - "connecting": the page has just loaded.
 * - "joining": this phone has no seat. Ask for a name, and call `join`. A phone also returns to this status, and
 *   to the phase "connecting", if an owner gives its seat to another phone.
 * - "connected": the properties are current.
 * - "reconnecting": the page is not getting the game's state from any computer. Calls wait.
 * - "paused": the room is waiting for the computers in `missing`. Calls wait.
 * - "removed", "left": the guest is no longer in the room. This is final; reload the page to join again.
 */
export type Status = "connecting" | "joining" | "connected" | "reconnecting" | "paused" | "removed" | "left";

/** A person or a bot. The fields are those of Python's `Player`. */
export interface Player {
  readonly id: string;
  readonly name: string;
  /** -1 for a spectator. */
  readonly seat: number;
  readonly is_connected: boolean;
  /** Whether this is a disconnected guest whose phone is probably just locked. */
  readonly is_away: boolean;
  readonly is_ready: boolean;
  readonly is_owner: boolean;
  readonly is_bot: boolean;
  readonly is_guest: boolean;
  readonly has_left: boolean;
}

/** An argument that the player supplies. */
export interface Input {
  readonly name: string;
  readonly kind: "integer" | "number" | "text" | "boolean" | "choice";
  /** Whether null is a valid value. */
  readonly is_optional: boolean;
  /** The default of the move's parameter, if it has one. */
  readonly default?: unknown;
  /** The valid values of a "choice". */
  readonly choices?: readonly unknown[];
  /** The inclusive limits of an "integer", if the game gave a range. */
  readonly min?: number;
  readonly max?: number;
}

/** A move that this player can make now. */
export interface Action {
  readonly label: string;
  readonly move: string;
  readonly is_lobby_move: boolean;
  /** The arguments that the game has filled in, for display. */
  readonly arguments: Readonly<Record<string, unknown>>;
  /** The same arguments in an opaque form. `move` and `preset` together identify the action. */
  readonly preset: string;
  readonly inputs: readonly Input[];
}

export interface Events {
  /** One of the room's properties has changed. */
  change: undefined;
  /** A value from `ctx.emit`. Each arrives once and in order, after the "change" that it belongs to. */
  event: any;
  /** Some game events were lost, because this phone was away for too long. */
  missed: undefined;
  /** A tick or a timer of the rules has failed. The value is a sentence for the player. */
  failure: string;
  /** A sentence for everyone, such as that a seat has moved to another phone. `notice` also shows it briefly. */
  announcement: string;
  /** A call was rejected. `reason` is a sentence for the player. */
  rejected: { readonly name: string; readonly reason: string };
}

/**
 * Calls are applied in order, each exactly once. A call's promise resolves once `view` includes it. If the call is
 * rejected, the promise rejects with an Error whose message is for the player. You may ignore the promise.
 */
export interface Room<View = any, Lobby = any> {
  readonly status: Status;
  /** The name of the game, or "" until the code has been accepted. */
  readonly title: string;
  /** While "joining": whether the address has no valid code, so that `join` needs one. */
  readonly needsCode: boolean;
  /** While "joining": the name whose seat has moved from this phone to another. `join` takes it back. */
  readonly formerNames: readonly string[];
  /** A sentence to show at all times, such as why the match cannot start or what `join` is waiting for, or "". */
  readonly notice: string;
  /** While "paused": the names of the computers for which the room is waiting. */
  readonly missing: readonly string[];
  /** A sentence on why the room is paused or split, or "". */
  readonly interruption: string;

  /** "connecting" until the guest has joined and the first state has arrived. */
  readonly phase: "connecting" | "lobby" | "playing" | "over";
  readonly match: number;
  /** Whether the rules have stopped the ticks and timers, such as for a pause menu. */
  readonly is_clock_stopped: boolean;
  /** What `Game.view` returns for this guest, or null before the first match. */
  readonly view: View | null;
  readonly lobby: Lobby | null;
  readonly result: any;
  /** The players of the current or latest match, by seat. */
  readonly players: readonly Player[];
  /** Who would play if a match started now, including guests who are away. Show this between matches. */
  readonly lineup: readonly Player[];
  /** Between matches: the disconnected people who hold a seat but are not in `lineup`. Show them too. */
  readonly absent: readonly Player[];
  /** The connected people who are not in `players`. Shared screens are not included. */
  readonly spectators: readonly Player[];
  /** This guest, as in `players` during a match and in `lineup` at other times, or else as a spectator. */
  readonly player: Player | null;
  /** This guest's index in `players`, or null. */
  readonly seat: number | null;
  readonly isOwner: boolean;
  /** The result of `Game.actions`, and the lobby moves that are allowed now. */
  readonly actions: readonly Action[];
  /** Facts about the game. `has_bots` says whether `addBot` adds a player that makes moves. */
  readonly rules: {
    readonly min_players: number;
    readonly max_players: number;
    readonly max_spectators: number;
    readonly join_in_progress: boolean;
    readonly has_bots: boolean;
  } | null;
  /** How many calls have not been confirmed yet. */
  readonly pending: number;
  /**
   * After its computer has failed, the page reloads itself from another one, once the player is idle. Unsent
   * text delays that, unless its field has a `data-draft` attribute: the next page then gets the text in its field
   * with the same value of that attribute. Set this to false while the page holds other work, such as a drawing.
   */
  mayReload: boolean;

  /** Return the seconds until the named timer fires, or the earliest one, or null if there is no such timer. */
  timeLeft(name?: string): number | null;

  /** Call `listener` for each event of this type. Returns a function that stops the calls. */
  on<Type extends keyof Events>(type: Type, listener: (value: Events[Type]) => void): () => void;

  /**
   * Take a seat. The name of another guest asks for that seat instead: the promise rejects at once, `notice` shows
   * the request's number, and the status becomes "connected" if an owner at a computer approves.
   */
  join(name: string, code?: string): Promise<void>;
  /** Send a move or a lobby move: `room.send("play", { card })`. Resolves to its return value. */
  send(move: string, args?: Record<string, unknown>): Promise<any>;
  /** Send one of `actions`, with a value for each of its `inputs`. */
  act(action: Action, inputs?: Record<string, unknown>): Promise<any>;
  ready(isReady?: boolean): Promise<void>;
  watch(): Promise<void>;
  takeSeat(): Promise<void>;
  /** For the owner. */
  start(): Promise<void>;
  /** For the owner. */
  addBot(name?: string): Promise<void>;
  /** For the owner. A guest can remove guests and bots, but not computers. */
  kick(player: Player): Promise<void>;
  /** Give up the seat for good. */
  leave(): Promise<void>;
}
