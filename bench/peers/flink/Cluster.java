import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.plugin.PluginUtils;
import org.apache.flink.runtime.entrypoint.StandaloneSessionClusterEntrypoint;
import org.apache.flink.runtime.taskexecutor.TaskExecutorResourceUtils;
import org.apache.flink.runtime.taskexecutor.TaskManagerRunner;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * One process of a standalone cluster on loopback, selected by -Drole. The JobManager also submits the keyed counter.
 * A property -Dflink.NAME sets the option NAME.
 */
public final class Cluster {
  private static final String HOST = "127.0.0.1";
  private static final String OPTION = "flink.";

  public static void main(String[] args) throws Exception {
    var given = KeyedCounter.arguments(args);
    KeyedCounter.endWithInput();
    Configuration c = KeyedCounter.configuration(given);
    c.removeKey("restart-strategy.type");
    c.setString("taskmanager.numberOfTaskSlots", "1");
    c.setString("io.tmp.dirs", given.get("dir"));
    for (String name : new String[] {"jobmanager.rpc.address", "jobmanager.bind-host", "rest.address", "rest.bind-address",
        "taskmanager.host", "taskmanager.bind-host"}) {
      c.setString(name, HOST);
    }
    for (String name : System.getProperties().stringPropertyNames()) {
      if (name.startsWith(OPTION)) c.setString(name.substring(OPTION.length()), System.getProperty(name));
    }
    if (System.getProperty("role").equals("taskmanager")) {
      TaskExecutorResourceUtils.adjustForLocalExecution(c);
      System.exit(TaskManagerRunner.runTaskManager(c, PluginUtils.createPluginManagerFromRootFolder(c)));
    }
    new StandaloneSessionClusterEntrypoint(c).startCluster();
    var env = StreamExecutionEnvironment.createRemoteEnvironment(HOST, Integer.getInteger(OPTION + "rest.port"), c);
    KeyedCounter.run(env.setParallelism(Integer.parseInt(given.get("tasks"))), given);
  }
}
