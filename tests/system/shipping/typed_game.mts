// Checked with `tsc --noEmit --strict`. Each `@ts-expect-error` fails the check unless its line is rejected.
import { type Command, FailoverGame, type Player, SidecarError, sidecarPath } from "failover-sidecar";

class Counter extends FailoverGame<number> {
  total = 0;

  override restore(state: number | null) {
    this.total = state ?? 0;
  }

  override snapshot() {
    return this.total;
  }

  override apply(command: Command) {
    // @ts-expect-error: the body must be validated first
    return (this.total += command.body.amount);
  }
}

const game = new Counter({ gameId: "org.example.counter", program: sidecarPath() });
game.on("playerJoined", (player: Player) => player.name.toUpperCase());
game.on("hostChanged", (change) => change.gapMs.toFixed());
const code: string = await game.create({ title: "Counter" });
await game.join(code).catch((error) => error instanceof SidecarError && error.error);

// @ts-expect-error: no such event
game.on("playerJumped", () => {});
// @ts-expect-error: the game id is required
new Counter({ name: "ada" });
