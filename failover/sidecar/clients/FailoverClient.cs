// The `failover sidecar` client for Unity or any C# 7 project. Copy this file into your game; it has no
// dependencies. See docs/engines/sidecar-protocol.md for all messages and their guarantees.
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
using System.Text.RegularExpressions;
using System.Threading;
using System.Threading.Tasks;

/// A JSON object. Each value is a Map, List<object>, string, long, double, bool or null.
public class Map : Dictionary<string, object>
{
    public T Get<T>(string key) => TryGetValue(key, out var value) && value is T found ? found : default(T);
}

/// A failed operation. It had no effect, unless Error is "OutcomeUnknown", in which case it may have.
public class SidecarException : Exception
{
    public readonly string Error;
    public SidecarException(string error, string words) : base(words) { Error = error; }
}

/// The base class for your game. Override the methods in the first section and call those in the second.
public abstract class SidecarGame
{
    // --- Methods to override. Every player's game calls Restore and Apply in the same order ---

    /// Load a state that Snapshot returned in any player's game, or the initial state if given null.
    public abstract void Restore(object state);

    /// Apply command["body"], sent by member command["from"], and return the result for the sender.
    /// Must be deterministic: use only the state and the command, never a clock, an RNG or local settings.
    public abstract object Apply(Map command);

    /// Return the whole game state as JSON data. Optional for games of up to a few thousand commands.
    public virtual object Snapshot() => null;

    /// Return a string that is equal for equal states. Optional; a mismatch triggers a `diverged` message.
    public virtual string Digest() => null;

    /// On the host, after Start(..., decides: true): propose or refuse a player's request.
    public virtual void Decide(Map request) { }

    /// Handle any other message: `ready`, `host_changed`, `members`, `quorum_lost`, `closed`, ...
    public virtual void OnMessage(Map message) { }

    // --- Methods and fields for your game to use ---

    public string Me = "", Name = "";                   // this player's member ID
    public List<object> Members = new List<object>();   // one Map per member
    public readonly Map Keys = new Map();               // shared by all players; Ask("write", ...) updates them
    public string Epoch;                                // set only while this player is the host

    readonly ConcurrentQueue<Action> nextUpdate = new ConcurrentQueue<Action>(); // filled by the reader threads
    readonly Dictionary<long, TaskCompletionSource<object>> pending = new Dictionary<long, TaskCompletionSource<object>>();
    readonly StringBuilder restoreParts = new StringBuilder();
    TaskCompletionSource<object> startupStep; // what Start or Connect is waiting for
    Process launching;                        // the sidecar, until it is connected
    Stream stream;
    long lastMessageId;

    /// Call this once per frame. All of your overrides are called from here, on the calling thread.
    public void Update() { while (nextUpdate.TryDequeue(out var action)) action(); }

    /// Start a sidecar with arguments such as "--create --name ada", and connect to it.
    public async Task Start(string arguments, bool decides = false, string program = "failover")
    {
        var process = launching = Process.Start(new ProcessStartInfo(program, "sidecar --log-level=warning " + arguments)
            { UseShellExecute = false, CreateNoWindow = true,
              RedirectStandardInput = true, RedirectStandardOutput = true, RedirectStandardError = true });
        var step = startupStep = new TaskCompletionSource<object>();
        var lastError = "it printed no error";
        ReadLines(process.StandardOutput, line => nextUpdate.Enqueue(() => step.TrySetResult(line)), () => { });
        ReadLines(process.StandardError, line => Log(lastError = line),
            () => step.TrySetException(new SidecarException("Stopped", "the sidecar exited: " + lastError)));
        var endpoint = (Map)Json.Read((string)await step.Task);
        if (launching != process) throw ClosedDuringStartup();
        await Connect((int)endpoint.Get<long>("port"), endpoint.Get<string>("token"), decides);
    }

    /// Connect to a sidecar that is already running.
    public async Task Connect(int port, string token, bool decides = false)
    {
        stream = new TcpClient("127.0.0.1", port) { NoDelay = true }.GetStream();
        launching = null;
        ReadLines(new StreamReader(stream), line => nextUpdate.Enqueue(() => Dispatch((Map)Json.Read(line))), OnSidecarClosed);
        var hello = Ask("hello", new Map { { "token", token }, { "decides", decides } });
        pending.TryGetValue(lastMessageId, out startupStep);
        await hello;
    }

    /// Submit a command for every player's game to apply, and return this game's result for it. Waits through a pause.
    public Task<object> Request(object body) => Ask("request", new Map { { "body", body }, { "wait", true } });

    /// Send a message to the sidecar and return its response.
    public Task<object> Ask(string type, Map fields = null)
    {
        var answer = pending[++lastMessageId] = new TaskCompletionSource<object>();
        try { Notify(type, new Map { { "id", lastMessageId } }, fields); }
        catch { pending.Remove(lastMessageId); throw; }
        return answer.Task;
    }

    /// Send a message without waiting for a response, such as Notify("send", new Map { { "body", x } }) in every frame.
    public void Notify(string type, params Map[] fields)
    {
        if (stream == null) throw new SidecarException("Closed", "not connected to a sidecar; nothing was sent");
        var message = new Map { { "type", type } };
        foreach (var field in fields.Where(each => each != null).SelectMany(each => each)) message[field.Key] = field.Value;
        var line = Encoding.ASCII.GetBytes(Json.Write(message) + "\n");
        try { stream.Write(line, 0, line.Length); }
        catch (IOException) { } // the sidecar disconnected, which Update will report
    }

    /// Shut down the sidecar, which hands over first if this player is the host. A pending Start fails with "Closed".
    public void Close()
    {
        if (stream != null) Notify("close");
        try { launching?.StandardInput.Close(); launching?.Kill(); }
        catch (SystemException) { } // the sidecar has already exited
        launching = null;
        startupStep?.TrySetException(ClosedDuringStartup());
    }

    // --- Internals ---

    /// Called after every message has been handled. The Unity package raises its events from here.
    protected virtual void OnDispatched(Map message) { }

#if UNITY_5_3_OR_NEWER // Unity's Console does not show standard error.
    static void Log(string line) => UnityEngine.Debug.LogWarning("failover: " + line);
    static void Log(Exception error) => UnityEngine.Debug.LogException(error);
#else
    static void Log(object error) => Console.Error.WriteLine(error);
#endif

    static Exception ClosedDuringStartup() => new SidecarException("Closed", "the game was closed during startup");

    /// Call onLine from a background thread for each line, and then onEnd from Update.
    void ReadLines(StreamReader reader, Action<string> onLine, Action onEnd) => new Thread(() =>
    {
        try { for (string line; (line = reader.ReadLine()) != null;) if (line != "") onLine(line); }
        catch (IOException) { }
        nextUpdate.Enqueue(onEnd);
    }) { IsBackground = true }.Start();

    void OnSidecarClosed()
    {
        stream = null;
        Epoch = null;
        var unanswered = pending.Values.ToList();
        pending.Clear();
        foreach (var answer in unanswered)
            answer.TrySetException(new SidecarException("OutcomeUnknown", "the sidecar disconnected; the outcome is unknown"));
        Dispatch(new Map { { "type", "closed" } });
    }

    void Dispatch(Map message)
    {
        switch (message.Get<string>("type"))
        {
            case "command": ApplyCommand(message); break;
            case "answer": Resolve(message, message.Get<object>("value")); break;
            case "snapshot": SendSnapshot(message["index"]); break;
            case "ping": Notify("pong"); break;
            case "request": Decide(message); break;
            case "digest":
                if (Digest() is string digest) Notify("digest", new Map { { "index", message["index"] }, { "digest", digest } });
                break;
            case "restore":
                restoreParts.Append(message.Get<string>("part"));
                if (message.Get<bool>("more")) break;
                var text = restoreParts.ToString();
                restoreParts.Clear();
                Restore(text == "" ? null : Json.Read(text));
                break;
            case "opened": Me = message.Get<string>("member"); Name = message.Get<string>("name"); Keys.Clear(); goto default;
            case "members": Members = message.Get<List<object>>("members"); goto default;
            case "become_host": Epoch = message.Get<string>("epoch"); goto default;
            case "stop_host": Epoch = null; goto default;
            case "keys":
                foreach (var each in message.Get<Map>("keys"))
                    if (each.Value == null) Keys.Remove(each.Key);
                    else Keys[each.Key] = each.Value;
                goto default;
            default: OnMessage(message); break;
        }
        OnDispatched(message);
    }

    /// Apply a command. An exception occurs in every game, so all continue and the sender gets the error.
    void ApplyCommand(Map message)
    {
        object value = null;
        try { value = Apply(message); }
        catch (Exception error) { Log(error); message["error"] = "ApplyFailed"; message["words"] = error.Message; }
        Resolve(message, value);
    }

    void Resolve(Map message, object value)
    {
        var id = message.Get<long>("id");
        if (!pending.TryGetValue(id, out var answer)) return;
        pending.Remove(id);
        if (message.Get<string>("error") is string error) answer.TrySetException(new SidecarException(error, message.Get<string>("words")));
        else answer.TrySetResult(value);
    }

    void SendSnapshot(object index)
    {
        var text = Snapshot() is object state ? Json.Write(state) : "";
        for (int at = 0, size = 30000; at < text.Length; at += size)
            Notify("snapshot", new Map { { "index", index }, { "more", at + size < text.Length },
                { "part", text.Substring(at, Math.Min(size, text.Length - at)) } });
    }
}

/// A minimal JSON reader and writer for the sidecar protocol. The output is pure ASCII.
public static class Json
{
    /// Throws ArgumentException for a value that has no obvious JSON form, such as NaN, an enum or a Vector3.
    public static string Write(object value) => Write(value, 0);

    static string Write(object value, int depth)
    {
        if (value == null) return "null";
        if (value is bool) return (bool)value ? "true" : "false";
        if (value is string || value is char)
            return !UnpairedSurrogate.IsMatch($"{value}") ? "\"" + string.Concat($"{value}".Select(Escaped)) + "\""
                : throw Unwritable(value, "it contains half of a surrogate pair");
        if (depth > 500) throw Unwritable(value, "it contains itself or is nested too deeply");
        var items = (value as IEnumerable)?.Cast<object>();
        if (value is IDictionary || items != null && value.GetType().GetInterfaces().Any(each => each.Name.EndsWith("Dictionary`2")))
            return "{" + string.Join(",", items.Select(each => Property(each, "Key") is string key
                ? Write(key) + ":" + Write(Property(each, "Value"), depth + 1) : throw Unwritable(value, "keys must be strings"))) + "}";
        if (items != null) return "[" + string.Join(",", items.Select(each => Write(each, depth + 1))) + "]";
        var text = (value as IFormattable)?.ToString(value is double || value is float ? "R" : null, CultureInfo.InvariantCulture);
        if (text != null && !(value is Enum) && Number.IsMatch(text)) return text;
        throw Unwritable(value, $"convert {value} to a finite number, a string, a list or a Map");
    }

    static readonly Regex Number = new Regex(@"^-?(0|[1-9][0-9]*)(\.[0-9]+)?(E[+-][0-9]+)?$");
    static readonly Regex UnpairedSurrogate = new Regex(@"[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]");
    static object Property(object entry, string name) => entry.GetType().GetProperty(name).GetValue(entry);
    static Exception Unwritable(object value, string why) => new ArgumentException($"cannot write {value.GetType()} as JSON: {why}");
    static string Escaped(char c) =>
        c < ' ' || c > '~' || c == '"' || c == '\\' ? "\\u" + ((int)c).ToString("x4") : c.ToString();

    public static object Read(string text) { var at = 0; return Read(text, ref at); }

    static object Read(string text, ref int at)
    {
        switch (Next(text, ref at))
        {
            case 'n': at += 4; return null;
            case 't': at += 4; return true;
            case 'f': at += 5; return false;
            case '"': return ReadString(text, ref at);
            case '[':
                var list = new List<object>();
                for (at++; Next(text, ref at) != ']';) list.Add(Read(text, ref at));
                at++;
                return list;
            case '{':
                var map = new Map();
                for (at++; Next(text, ref at) != '}';) map[ReadString(text, ref at)] = Read(text, ref at);
                at++;
                return map;
        }
        var begin = at;
        while (at < text.Length && "+-.eE0123456789".IndexOf(text[at]) >= 0) at++;
        var number = text.Substring(begin, at - begin);
        return long.TryParse(number, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var whole)
            ? whole : (object)double.Parse(number, CultureInfo.InvariantCulture);
    }

    static char Next(string text, ref int at) { while (" \t\r\n,:".IndexOf(text[at]) >= 0) at++; return text[at]; }

    static string ReadString(string text, ref int at)
    {
        var begin = ++at;
        while (text[at] != '"') at += text[at] == '\\' ? 2 : 1;
        return Regex.Unescape(text.Substring(begin, at++ - begin)); // JSON's escapes are a subset of those of Regex
    }
}
