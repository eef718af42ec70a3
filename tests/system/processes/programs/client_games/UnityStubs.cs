// The parts of Unity's API that the package uses. The console is standard output.
using System;

namespace UnityEngine
{
    public static class Application { public static string streamingAssetsPath => "StreamingAssets"; }

    public static class Debug
    {
        public static void LogWarning(object message) => Console.WriteLine("Unity warning: " + message);
        public static void LogException(Exception exception) => Console.WriteLine("Unity exception: " + exception);
    }
}

#if UNITY_EDITOR
namespace UnityEditor
{
    public enum BuildTarget { StandaloneWindows64, StandaloneOSX, StandaloneLinux64, Android }
    public enum StandaloneBuildSubtarget { Player, Server }
    public enum ScriptingImplementation { Mono2x, IL2CPP }

    public struct BuildPlayerOptions
    {
        public BuildTarget target { get; set; }
        public int subtarget { get; set; }
    }

    public static class PlayerSettings
    {
        public static ScriptingImplementation GetScriptingBackend(Build.NamedBuildTarget target) =>
            Environment.GetEnvironmentVariable("IL2CPP") == target.ToString()
                ? ScriptingImplementation.IL2CPP : ScriptingImplementation.Mono2x;
    }
}

namespace UnityEditor.Build
{
    public enum NamedBuildTarget { Standalone, Server }
    public class BuildFailedException : Exception { public BuildFailedException(string message) : base(message) { } }
    public abstract class BuildPlayerProcessor { public abstract void PrepareForBuild(BuildPlayerContext context); }

    public class BuildPlayerContext
    {
        public BuildPlayerOptions BuildPlayerOptions { get; set; }
        public void AddAdditionalPathToStreamingAssets(string source, string target) => Console.WriteLine("added " + target);
    }
}

namespace UnityEditor.PackageManager
{
    public class PackageInfo
    {
        public string resolvedPath => ".";
        public static PackageInfo FindForAssembly(System.Reflection.Assembly assembly) => new PackageInfo();
    }
}
#endif
