// A game's side of `failover sidecar`, for Unity and any other C# 7. Copy this file into your game; it needs nothing
// else. docs/reference/sidecar.md has every message, and says what each of them promises.
using System;
using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Generic;
using System.Diagnostics;
using System.Globalization;
using System.IO;
using System.Linq;
using System.Net.Sockets;
using System.Text;
using System.Threading;
using System.Threading.Tasks;

/// What JSON calls an object. A value is one of these, a List<object>, string, long, double, bool or null.
public class Map : Dictionary<string, object>
{
    public T Get<T>(string key) => TryGetValue(key, out var value) && value is T found ? found : default(T);
}

/// Something did not happen; or nobody knows whether it did, if Error is "OutcomeUnknown".
public class SidecarException : Exception
{
    public readonly string Error;
    public SidecarException(string error, string words) : base(words) { Error = error; }
}

/// Derive your game from this: write the methods of the first part, call those of the second.
public abstract class SidecarGame
{
    // --- what a game writes; Restore and Apply are called in the same order in every player's game ---

    /// Begin from what Snapshot returned, here or elsewhere; null = from the very beginning.
    public abstract void Restore(object state);

    /// Carry out command["body"], which command["from"] asked for, and return the answer for who did.
    /// Nothing but the state and the command may count: no clock, no dice, no setting of this player.
    public abstract object Apply(Map command);

    /// Return the whole state, as JSON has it. A game of some thousand commands can do without.
    public virtual object Snapshot() => null;

    /// Return a text that is equal where states are equal: then `diverged` is heard if they are not.
    public virtual string Digest() => null;

    /// On the host, after Start(..., decides: true): propose or refuse what a player asks for.
    public virtual void Decide(Map request) { }

    /// Take note of anything else: `ready`, `host_changed`, `members`, `quorum_lost`, `closed`, ...
    public virtual void Hear(Map message) { }

    // --- what a game calls ---

    public string Me = "", Name = "";                   // this player's member
    public List<object> Members = new List<object>();   // a Map each
    public readonly Map Keys = new Map();               // that all share; Ask("write", ...) changes them
    public string Epoch;                                // set while this player's machine hosts

    readonly ConcurrentQueue<string> arrived = new ConcurrentQueue<string>();
    readonly Dictionary<long, TaskCompletionSource<object>> answers = new Dictionary<long, TaskCompletionSource<object>>();
    readonly StringBuilder parts = new StringBuilder();
    Stream stream;
    long last;

    /// Call this in every frame: all that a game writes is called from here, in this thread.
    public void Update()
    {
        while (arrived.TryDequeue(out var line))
        {
            if (line != null) Take((Map)Json.Read(line));
            else Lose();
        }
    }

    /// Start a sidecar, with arguments such as "--found --name ada", and connect.
    public async Task Start(string arguments, bool decides = false, string program = "failover")
    {
        var started = new ProcessStartInfo(program, "sidecar " + arguments)
            { UseShellExecute = false, CreateNoWindow = true, RedirectStandardInput = true, RedirectStandardOutput = true };
        var process = Process.Start(started);
        var line = await Task.Run(() => process.StandardOutput.ReadLine());
        if (line == null) throw new SidecarException("Stopped", "the sidecar has ended; its standard error says why");
        var said = (Map)Json.Read(line);
        await Connect((int)said.Get<long>("port"), said.Get<string>("token"), decides);
    }

    /// Connect to a sidecar that runs already.
    public async Task Connect(int port, string token, bool decides = false)
    {
        var client = new TcpClient("127.0.0.1", port) { NoDelay = true };
        stream = client.GetStream();
        new Thread(Listen) { IsBackground = true }.Start(new StreamReader(stream, new UTF8Encoding(false)));
        await Ask("hello", new Map { { "token", token }, { "decides", decides } });
    }

    /// Have every game apply this, and return what this one answered.
    public Task<object> Request(object body) => Ask("request", new Map { { "body", body } });

    /// Say something that gets an answer, and return that.
    public Task<object> Ask(string type, Map fields = null)
    {
        var answer = new TaskCompletionSource<object>();
        answers[++last] = answer;
        Say(type, new Map { { "id", last } }, fields);
        return answer.Task;
    }

    /// Say something and go on, such as Say("send", new Map { { "body", x } }), 60 times a second.
    public void Say(string type, params Map[] fields)
    {
        if (stream == null) throw new SidecarException("Closed", "there is no connection to a sidecar; nothing happened");
        var message = new Map { { "type", type } };
        foreach (var field in fields.Where(each => each != null).SelectMany(each => each)) message[field.Key] = field.Value;
        var line = Encoding.ASCII.GetBytes(Json.Write(message) + "\n");
        try { stream.Write(line, 0, line.Length); }
        catch (IOException) { } // it has gone, and Update hears of it
    }

    /// Hand over, and end the sidecar.
    public void Close() { if (stream != null) Say("close"); }

    // --- the rest is between this file and the sidecar ---

    void Listen(object reader)
    {
        try { for (string line; (line = ((StreamReader)reader).ReadLine()) != null;) arrived.Enqueue(line); }
        catch (IOException) { }
        arrived.Enqueue(null);
    }

    void Lose()
    {
        stream = null;
        var left = answers.Values.ToList();
        answers.Clear();
        foreach (var answer in left)
            answer.SetException(new SidecarException("OutcomeUnknown", "the sidecar has gone; it may have happened"));
        Hear(new Map { { "type", "closed" } });
    }

    void Take(Map message)
    {
        switch (message.Get<string>("type"))
        {
            case "command": Carry(message); break;
            case "answer": Resolve(message, message.Get<object>("value")); break;
            case "snapshot": GiveSnapshot(message["index"]); break;
            case "ping": Say("pong"); break;
            case "request": Decide(message); break;
            case "digest":
                var digest = Digest();
                if (digest != null) Say("digest", new Map { { "index", message["index"] }, { "digest", digest } });
                break;
            case "restore":
                parts.Append(message.Get<string>("part"));
                if (message.Get<bool>("more")) break;
                var text = parts.ToString();
                parts.Clear();
                Restore(text == "" ? null : Json.Read(text));
                break;
            default: Keep(message); Hear(message); break;
        }
    }

    /// What fails here fails in every player's game: all go on, and the one that asked hears of it.
    void Carry(Map message)
    {
        object value = null;
        try { value = Apply(message); }
        catch (Exception error)
        {
            Console.Error.WriteLine(error);
            message["error"] = "ApplyFailed";
            message["words"] = error.Message;
        }
        Resolve(message, value);
    }

    void Keep(Map message)
    {
        switch (message.Get<string>("type"))
        {
            case "opened": Me = message.Get<string>("member"); Name = message.Get<string>("name"); Keys.Clear(); break;
            case "members": Members = message.Get<List<object>>("members"); break;
            case "become_host": Epoch = message.Get<string>("epoch"); break;
            case "stop_host": Epoch = null; break;
            case "keys":
                foreach (var each in message.Get<Map>("keys"))
                    if (each.Value == null) Keys.Remove(each.Key);
                    else Keys[each.Key] = each.Value;
                break;
        }
    }

    void Resolve(Map message, object value)
    {
        var id = message.Get<long>("id");
        if (!answers.TryGetValue(id, out var answer)) return;
        answers.Remove(id);
        var error = message.Get<string>("error");
        if (error != null) answer.SetException(new SidecarException(error, message.Get<string>("words")));
        else answer.SetResult(value);
    }

    void GiveSnapshot(object index)
    {
        var state = Snapshot();
        if (state == null) return;
        var text = Json.Write(state);
        for (int at = 0, size = 30000; at < text.Length; at += size)
            Say("snapshot", new Map { { "index", index }, { "more", at + size < text.Length },
                { "part", text.Substring(at, Math.Min(size, text.Length - at)) } });
    }
}

/// Reads what a sidecar sends, and writes what it takes, in ASCII.
public static class Json
{
    public static string Write(object value)
    {
        if (value == null) return "null";
        if (value is string) return "\"" + string.Concat(((string)value).Select(Escaped)) + "\"";
        if (value is bool) return (bool)value ? "true" : "false";
        if (value is double || value is float) return ((IFormattable)value).ToString("R", CultureInfo.InvariantCulture);
        if (value is IDictionary<string, object>)
            return "{" + string.Join(",", ((IDictionary<string, object>)value).Select(each => Write(each.Key) + ":" + Write(each.Value))) + "}";
        if (value is IEnumerable) return "[" + string.Join(",", ((IEnumerable)value).Cast<object>().Select(Write)) + "]";
        return Convert.ToString(value, CultureInfo.InvariantCulture);
    }

    static string Escaped(char sign) =>
        sign < ' ' || sign > '~' || sign == '"' || sign == '\\' ? "\\u" + ((int)sign).ToString("x4") : sign.ToString();

    public static object Read(string text) { var at = 0; return Read(text, ref at); }

    static object Read(string text, ref int at)
    {
        switch (Next(text, ref at))
        {
            case 'n': at += 4; return null;
            case 't': at += 4; return true;
            case 'f': at += 5; return false;
            case '"': return ReadText(text, ref at);
            case '[':
                var list = new List<object>();
                for (at++; Next(text, ref at) != ']';) list.Add(Read(text, ref at));
                at++;
                return list;
            case '{':
                var map = new Map();
                for (at++; Next(text, ref at) != '}';) map[ReadText(text, ref at)] = Read(text, ref at);
                at++;
                return map;
        }
        var begin = at;
        while (at < text.Length && "+-.eE0123456789".IndexOf(text[at]) >= 0) at++;
        var number = text.Substring(begin, at - begin);
        return long.TryParse(number, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var whole)
            ? whole : (object)double.Parse(number, CultureInfo.InvariantCulture);
    }

    static char Next(string text, ref int at)
    {
        while (" \t\r\n,:".IndexOf(text[at]) >= 0) at++;
        return text[at];
    }

    static string ReadText(string text, ref int at)
    {
        var read = new StringBuilder();
        for (at++; text[at] != '"'; at++)
        {
            if (text[at] != '\\') { read.Append(text[at]); continue; }
            var kind = text[++at];
            if (kind == 'u') { read.Append((char)Convert.ToInt32(text.Substring(at + 1, 4), 16)); at += 4; }
            else read.Append("bfnrt".IndexOf(kind) < 0 ? kind : "\b\f\n\r\t"["bfnrt".IndexOf(kind)]);
        }
        at++;
        return read.ToString();
    }
}
