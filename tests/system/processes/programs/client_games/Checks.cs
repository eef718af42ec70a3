// Runs the parts of the Unity package that need no sidecar, as in the editor on a Mac.
using System;
using System.Collections;
using System.Collections.Generic;
using System.Globalization;
using System.Reflection;
using System.Runtime.InteropServices;
using UnityEditor;

namespace Failover
{
    /// Hides the class of the same name in .NET from the package.
    static class RuntimeInformation
    {
        public static string ProcessArchitecture;
        public static bool IsOSPlatform(OSPlatform platform) => platform == OSPlatform.OSX;
    }

    class Checks : SidecarGame
    {
        public override void Restore(object state) { }
        public override object Apply(Map command) => null;

        static void Print(Func<object> action)
        {
            try { Console.WriteLine(action()); }
            catch (Exception error) { Console.WriteLine($"{error.GetType().Name}: {error.Message}"); }
        }

        static void Main(string[] args) => Print(() =>
        {
            switch (args[0])
            {
                case "find":
                    RuntimeInformation.ProcessArchitecture = args[1];
                    return BundledSidecar.Find();
                case "build":
                    var target = (BuildTarget)Enum.Parse(typeof(BuildTarget), args[1]);
                    var options = new BuildPlayerOptions { target = target, subtarget = int.Parse(args[2]) };
                    new Editor.SidecarBuildProcessor().PrepareForBuild(
                        new UnityEditor.Build.BuildPlayerContext { BuildPlayerOptions = options });
                    return "built";
                case "write":
                    var culture = (CultureInfo)CultureInfo.InvariantCulture.Clone();
                    culture.NumberFormat = new NumberFormatInfo { NumberDecimalSeparator = ",", NegativeSign = "~" };
                    CultureInfo.CurrentCulture = culture;
                    IDictionary<string, object> genericOnly = new System.Dynamic.ExpandoObject();
                    genericOnly["c"] = null;
                    return Json.Write(new object[]
                    {
                        new Dictionary<string, int> { { "a", 1 } }, new Hashtable { { "b", new[] { true } } }, genericOnly,
                        new SortedList<string, int>(), '"', -1.5, 0.1f, 2.5m, 1e-30, ulong.MaxValue, Json.Read(args[1]),
                    });
                default:
                    var game = new Checks();
                    var hidden = BindingFlags.NonPublic | BindingFlags.Instance;
                    var sent = new System.IO.MemoryStream();
                    typeof(SidecarGame).GetField("stream", hidden).SetValue(game, sent);
                    var cycle = new Map();
                    cycle["self"] = cycle;
                    foreach (var value in new object[]
                    {
                        double.NaN, float.PositiveInfinity, DayOfWeek.Monday, DateTime.MinValue, new object(),
                        new Hashtable { { 1, 2 } }, "\ud83d", cycle,
                    }) Print(() => game.Request(value));
                    var pending = (ICollection)typeof(SidecarGame).GetField("pending", hidden).GetValue(game);
                    return $"{pending.Count} pending, {sent.Length} bytes sent";
            }
        });
    }
}
