// A small multiplayer game that uses the sidecar. Build and run it with:
//
//     mcs Street.cs FailoverClient.cs && mono Street.exe --create --name=ada
//
// Players walk on a circular street and cannot step onto an occupied cell. Type a or d and press Enter to step left or
// right. The first player's program prints a ticket, and the others join with --ticket=TICKET. With --bot, the player moves
// automatically. All other arguments are passed to `failover sidecar`. The versions of this game in other languages can join
// the same session. In Unity, create the game in a MonoBehaviour's Start method and call game.Update() from its Update method.
using System;
using System.Collections.Concurrent;
using System.Collections.Generic;
using System.Diagnostics;
using System.Linq;
using System.Threading;
using System.Threading.Tasks;

class Street : SidecarGame
{
    const int Cells = 24;
    Map players = new Map(); // keyed by member ID

    // --- game rules, which must be identical for every player ---

    public override void Restore(object state) => players = (Map)state ?? new Map();

    public override object Snapshot() => players;

    public override string Digest() =>
        string.Join(" ", players.OrderBy(each => each.Key, StringComparer.Ordinal)
            .Select(each => $"{each.Key} {((Map)each.Value)["cell"]} {((Map)each.Value)["steps"]}"));

    public override object Apply(Map command)
    {
        var sender = command.Get<string>("from");
        var body = command.Get<Map>("body") ?? new Map(); // the body can be any JSON value
        var taken = players.Values.Select(each => ((Map)each).Get<long>("cell")).ToList();
        if (body.ContainsKey("name") && !players.ContainsKey(sender))
        {
            var free = Enumerable.Range(0, Cells).Select(cell => (long)cell).FirstOrDefault(cell => !taken.Contains(cell));
            players[sender] = new Map { { "name", $"{body["name"]}" }, { "cell", free }, { "steps", 0L } };
        }
        var step = body.Get<long>("step");
        if (!players.ContainsKey(sender) || Math.Abs(step) != 1) return "type a or d, and Enter";
        var player = (Map)players[sender];
        var next = (player.Get<long>("cell") + step + Cells) % Cells;
        if (taken.Contains(next)) return "that cell is occupied";
        player["cell"] = next;
        player["steps"] = player.Get<long>("steps") + 1;
        return $"step {player["steps"]}";
    }

    // --- display ---

    public override void OnMessage(Map message)
    {
        if (message.Get<string>("type") == "host_changed" && message.Get<string>("reason") == "founded")
            Console.WriteLine($"{message["name"]} hosts");
        if (message.Get<string>("type") == "host_changed" && message.Get<string>("reason") != "founded")
            Console.WriteLine($"{message["name"]} hosts: {Ms(message["silence_ms"]) + Ms(message["election_ms"]):0} ms");
    }

    static double Ms(object value) => Convert.ToDouble(value);

    async Task Step(long step)
    {
        var stopwatch = Stopwatch.StartNew();
        object answer;
        try { answer = await Request(new Map { { "step", step } }); }
        catch (SidecarException error) { answer = error.Message; }
        Console.WriteLine($"{answer}, {stopwatch.ElapsedMilliseconds} ms");
    }

    void Show()
    {
        var all = players.Values.Cast<Map>().ToList();
        var symbols = Enumerable.Range(0, Cells).Select(cell => all.Where(each => each.Get<long>("cell") == cell)
            .Select(each => each.Get<string>("name").Substring(0, 1)).FirstOrDefault() ?? ".");
        Console.WriteLine(string.Concat(symbols) + string.Concat(all.Select(each => $"  {each["name"]} {each["steps"]}")));
    }

    async Task Join(string[] args)
    {
        await Start(string.Join(" ", args.Where(each => each != "--bot")));
        await Request(new Map { { "name", Name } });
        if (args.Contains("--create")) Console.WriteLine($"ticket: {await Ask("invite", new Map { { "uses", 8 } })}");
    }

    static void Main(string[] args)
    {
        var game = new Street();
        var typed = new ConcurrentQueue<string>();
        var keys = new Thread(() => { for (string key; (key = Console.ReadLine()) != null;) typed.Enqueue(key); });
        keys.IsBackground = true;
        keys.Start();
        var rng = new Random();
        var pending = game.Join(args);
        for (; keys.IsAlive && !pending.IsFaulted; Thread.Sleep(10))
        {
            game.Update(); // call once per frame
            if (!pending.IsCompleted) continue;
            if (args.Contains("--bot")) pending = game.Step(rng.Next(2) * 2 - 1);
            if (!typed.TryDequeue(out var key)) continue;
            pending = game.Step(key == "a" ? -1 : key == "d" ? 1 : 0);
            game.Show();
        }
        if (pending.IsFaulted) Console.Error.WriteLine(pending.Exception.InnerException.Message);
        game.Close();
    }
}
