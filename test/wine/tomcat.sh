# Assembles Java and Tomcat for Windows in the new directory $1, in the layout of their installers. $2 is a Debian
# image with the package tomcat10, $3 is conda-forge's OpenJDK for Windows, and $4 has the source of commons-daemon.
set -eu
image=$2 jdk=$3/Library/lib/jvm source=$4
mkdir -p "$1"
cd "$1"

mkdir java
cp -rL "$jdk/bin" "$jdk/conf" "$jdk/lib" "$jdk/release" java
rm -f java/lib/src.zip

mkdir tomcat tomcat/bin tomcat/conf tomcat/lib tomcat/logs tomcat/temp tomcat/webapps tomcat/work
cp -L "$image"/usr/share/tomcat10/bin/*.jar tomcat/bin
cp -L "$image"/usr/share/tomcat10/lib/*.jar "$image/usr/share/java/eclipse-jdt-core.jar" tomcat/lib
cp -L "$image"/etc/tomcat10/*.xml "$image"/etc/tomcat10/*.properties tomcat/conf

# Tomcat10.exe is procrun. GCC lacks __try and __finally, which procrun uses only to free resources.
mkdir build
tar -xf "$source"/*.orig.tar.* -C build --strip-components 1
procrun=build/src/native/windows
x86_64-w64-mingw32-gcc -w -DUNICODE -D_UNICODE -DWIN64 -D__try= -D__finally= \
	-I$procrun/include -I$procrun/src -I"$jdk/include" -I"$jdk/include/win32" -o tomcat/bin/Tomcat10.exe \
	$procrun/src/*.c $procrun/apps/prunsrv/prunsrv.c -lshlwapi -lnetapi32 -lcomctl32 -lcomdlg32 -lgdi32
rm -r build
