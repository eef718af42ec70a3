// Exercises the C# package against its bundled sidecar, and prints what it observes.
using System;
using System.Collections.Generic;
using System.Threading;
using System.Threading.Tasks;
using Failover;

class PlayersTest : FailoverGame
{
    static readonly List<PlayersTest> games = new List<PlayersTest>();

    PlayersTest(string id, string name) : base(id)
    {
        PlayerName = name;
        games.Add(this);
    }

    public override void Restore(object state) { }
    public override object Apply(Map command) => null;

    static void Until(Func<bool> condition)
    {
        for (; !condition(); Thread.Sleep(5)) games.ForEach(game => game.Update());
    }

    static T Result<T>(Task<T> task)
    {
        Until(() => task.IsCompleted);
        return task.Result;
    }

    static string Error(Task task)
    {
        Until(() => task.IsCompleted);
        return (task.Exception?.InnerException as SidecarException)?.Error;
    }

    static void Main()
    {
        try { new PlayersTest("", "ada"); }
        catch (ArgumentException) { Console.WriteLine("unset: UsageError"); }
        var ada = new PlayersTest("org.example.csharp", "ada");
        ada.PlayerJoined += player => Console.WriteLine("joined: " + player.Name);
        ada.PlayerLeft += player => Console.WriteLine("left: " + player.Name);
        var code = Result(ada.Create("Ada's game"));
        Console.WriteLine("same code: " + (Result(ada.GetCode()) == code));
        Console.WriteLine("again: " + Error(ada.Create()));

        using (var stranger = new PlayersTest("org.example.other", "eve"))
            Console.WriteLine("stranger: " + Error(stranger.Join(code)));

        var ben = new PlayersTest("org.example.csharp", "ben");
        var listed = new List<Map>();
        while (listed.Count == 0) listed = Result(ben.FindGames());
        Console.WriteLine("listed: " + listed[0]["title"]);
        Error(ben.Join(listed[0].Get<string>("code")));
        Until(() => ada.Players.Count == 2 && ada.Host != null);
        ben.Notify("leave");
        Until(() => ada.Players.Count == 1);
        var isClosed = false;
        ada.Closed += () => isClosed = true;
        ada.Dispose();
        Until(() => isClosed);
        Console.WriteLine($"closed: {ada.IsOpen} {ada.Players.Count}");
    }
}
