// The game for client_checks.py, with the Unity package and thus the C# client.
using System;
using System.IO;
using System.Threading;
using Failover;

class Game : FailoverGame
{
    Game() : base("test") { }

    public override void Restore(object state) { }
    public override object Apply(Map command) => command["body"] is long ? 0 : throw new Exception("bad move");

    async void Play()
    {
        try
        {
            await Resume();
            try { await Request(double.NaN); }
            catch (ArgumentException) { }
            try { await Request("bad"); }
            catch (SidecarException) { }
            await Request(1);
            Console.WriteLine("outcome: played");
        }
        catch (SidecarException error) { Console.WriteLine($"outcome: {error.Error} {error.Message}"); }
    }

    static void Main()
    {
        var game = new Game { SidecarProgram = Environment.GetEnvironmentVariable("SIDECAR") };
        game.SidecarArguments.AddRange(Environment.GetEnvironmentVariable("OPTIONS").Split(' '));
        game.Play();
        for (; !File.Exists("close"); Thread.Sleep(1)) game.Update();
        game.Dispose();
        game.Dispose();
        Thread.Sleep(Timeout.Infinite); // like the Unity editor, which keeps running but no longer calls Update
    }
}
