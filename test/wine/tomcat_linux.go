package wine

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"os/exec"

	"hacluster/test/lab"
)

// These are the defaults of Tomcat's installer.
const (
	TomcatService = "Tomcat10"
	TomcatHome    = `C:\Program Files\Apache Software Foundation\Tomcat 10.1`
	TomcatProgram = TomcatHome + `\bin\Tomcat10.exe`
)

const javaHome = `C:\Program Files\Java\jdk-17`

//go:embed tomcat.sh
var tomcatScript string

// InstallTomcat installs Java and Tomcat, and registers the service as Tomcat's installer does. It does not start the
// service. The first call downloads Java with micromamba and compiles procrun with mingw-w64.
func (m *Machine) InstallTomcat(ctx context.Context) error {
	files, err := assembleTomcat(ctx)
	if err != nil {
		return err
	}
	for from, to := range map[string]string{"/java": javaHome, "/tomcat": TomcatHome} {
		if err := os.CopyFS(m.Path(to), os.DirFS(files+from)); err != nil {
			return fmt.Errorf("installing %s: %w", to, err)
		}
	}

	const bootstrap = "org.apache.catalina.startup.Bootstrap"
	const options = "-Dcatalina.home=" + TomcatHome + ";-Dcatalina.base=" + TomcatHome +
		";-Djava.io.tmpdir=" + TomcatHome + `\temp` +
		";-Djava.util.logging.manager=org.apache.juli.ClassLoaderLogManager" +
		";-Djava.util.logging.config.file=" + TomcatHome + `\conf\logging.properties` +
		";-Djava.net.preferIPv4Stack=true" + // Java's dual-stack sockets fail under wine.
		";-XX:TieredStopAtLevel=1;-XX:+UseSerialGC" // These save CPU time.
	return runCommand(ctx, m.dir+"/run", TomcatProgram, "//IS//"+TomcatService,
		"--Install", TomcatProgram, "--DisplayName", "Apache Tomcat 10.1 "+TomcatService,
		"--Jvm", javaHome+`\bin\server\jvm.dll`, "--JvmOptions", options, "--JvmMx", "256",
		"--Classpath", TomcatHome+`\bin\bootstrap.jar;`+TomcatHome+`\bin\tomcat-juli.jar`,
		"--StartMode", "jvm", "--StartClass", bootstrap, "--StartParams", "start", "--StartPath", TomcatHome,
		"--StopMode", "jvm", "--StopClass", bootstrap, "--StopParams", "stop", "--StopPath", TomcatHome,
		"--LogPath", TomcatHome+`\logs`, "--StdOutput", "auto", "--StdError", "auto")
}

// assembleTomcat returns a cached directory with the subdirectories java and tomcat.
func assembleTomcat(ctx context.Context) (string, error) {
	return lab.Cached(fmt.Sprintf("windows-tomcat-%.4x", sha256.Sum256([]byte(tomcatScript))), func(dir string) error {
		// Wine has its own C runtime, so Java needs none of its dependencies.
		jdk, err := lab.Cached("windows-openjdk-17", func(dir string) error {
			if _, err := exec.LookPath("micromamba"); err != nil {
				return fmt.Errorf("install micromamba, which downloads Java for Windows from conda-forge: %w", err)
			}
			return runCommand(ctx, "micromamba", "create", "--yes", "--quiet", "--prefix", dir, "--platform", "win-64",
				"--no-deps", "--override-channels", "--channel", "conda-forge", "openjdk=17")
		})
		if err != nil {
			return err
		}
		source, err := lab.DownloadSource(ctx, "commons-daemon")
		if err != nil {
			return err
		}
		image, err := lab.SystemdBase(ctx, lab.BaseOptions{Packages: lab.ServicePackages})
		if err != nil {
			return err
		}
		return runCommand(ctx, "sh", "-c", tomcatScript, "tomcat.sh", dir, image, jdk, source)
	})
}

func runCommand(ctx context.Context, name string, args ...string) error {
	if out, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("running %s: %w: %s", name, err, out)
	}
	return nil
}
