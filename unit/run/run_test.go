package run

import (
	"fmt"
	"path"
	"strings"
	"testing"
)

// told is a value as a person would say it.
func told(v Volume, t Tmpfs, err error) string {
	if err != nil {
		return err.Error()
	}
	if t.Target != "" {
		return strings.TrimSpace("memory at " + t.Target + " " + t.Options)
	}
	text := "a new volume"
	switch {
	case v.There:
		text = "there anyway"
	case v.Source != "":
		text = v.Source
	case v.Name != "":
		text = "volume " + v.Name
	}
	text += " at " + v.Target
	for _, is := range []struct {
		so   bool
		word string
	}{{v.ReadOnly, "read-only"}, {v.NoExec, "noexec"}, {v.Slave, "slave"}, {v.NoCopy && v.Source == "", "not filled"}, {v.Own, "given to the user"}} {
		if is.so {
			text += ", " + is.word
		}
	}
	return text
}

// reads compares what a table of values is read as with what is wanted; of errors
// a part will do.
func reads(t *testing.T, table map[string]string, read func(string) string) {
	t.Helper()
	for text, want := range table {
		if got := read(text); got != want && (!strings.Contains(want, "; ") || !strings.Contains(got, want)) {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestVolume(t *testing.T) {
	reads(t, map[string]string{
		"/srv:/data":                       "/srv at /data",
		"/srv:/data:ro":                    "/srv at /data, read-only",
		"/srv:/data:ro,z":                  "/srv at /data, read-only",
		"./data:/data":                     "./data at /data",
		"data:/data":                       "volume data at /data",
		"data:/data:nocopy":                "volume data at /data, not filled",
		"data:/data:copy":                  "volume data at /data",
		"x.volume:/data":                   "volume x.volume at /data",
		"/data":                            "a new volume at /data",
		"/a:/b:rslave":                     "/a at /b, slave",
		"/a:/b:/c":                         `option "/c" is not known; there are ro, rw`,
		"/a:/b:U":                          "/a at /b, given to the user",
		"a/b:/x":                           `"a/b" is neither a path that begins with a slash nor the name of a volume; write`,
		"":                                 ": a place in the container must begin with a slash; write /DIR",
		":/x":                              "it does not say what goes where; write FROM:TO",
		"/a:":                              "it does not say what goes where; write FROM:TO",
		"/a:/b:ro:rw":                      "it does not say what goes where; write FROM:TO",
		"/a:b":                             "b: a place in the container must begin with a slash; write /DIR",
		"/sys/fs/cgroup:/sys/fs/cgroup:ro": "there anyway at /sys/fs/cgroup",
		"/sys/fs/cgroup/x:/sys/fs/cgroup":  "/sys/fs/cgroup: /sys is the container's own; choose another place",
		"/sys:/sys/:ro":                    "/sys at /sys/, read-only",
		"/sys:/sys":                        "/sys: /sys is the container's own; choose another place",
		"/a:/proc/x":                       "/proc/x: /proc is the container's own; choose another place",
		"/a:/":                             "/: can't be covered; choose a directory below it",
		"/:/rootfs:ro":                     "/: would hand the container /run/clusterd, by which it could rule this machine; bind the directory it needs",
		"/var/run/docker.sock:/var/run/docker.sock": "by which it could rule this machine; bind the directory it needs",
	}, func(s string) string {
		v, err := Reader{}.Volume(s)
		return told(v, Tmpfs{}, err)
	})
}

func TestMount(t *testing.T) {
	reads(t, map[string]string{
		"type=bind,source=/srv,target=/data":                    "/srv at /data",
		"type=bind,src=/srv,dst=/data,ro":                       "/srv at /data, read-only",
		"type=bind,src=/srv,destination=/data,readonly=true,Z":  "/srv at /data, read-only",
		"type=bind,src=/srv,dst=/data,readonly=false,exec=0":    "/srv at /data, noexec",
		"type=bind,src=/srv,dst=/data,rw=no,relabel=shared":     "/srv at /data, read-only",
		"type=bind,src=/srv,dst=/data,bind-propagation=rslave":  "/srv at /data, slave",
		"source=box,target=/data,volume-nocopy":                 "volume box at /data, not filled",
		"source=box,target=/data":                               "volume box at /data",
		"type=volume,target=/data":                              "a new volume at /data",
		"source=box,target=/data,volume-opt=type=nfs":           "volumes are directories of this machine; mount what it should be",
		"type=tmpfs,target=/data":                               "memory at /data",
		"type=tmpfs,target=/data,tmpfs-size=64m,mode=1777,exec": "memory at /data size=67108864,mode=1777,exec",
		"type=tmpfs,target=/data,size=1k,ro,notmpcopyup":        "memory at /data size=1024,ro",
		"type=tmpfs,source=/x,target=/data":                     "a tmpfs comes from nowhere; take source= out",
		"type=tmpfs,target=/data,size=many":                     `"many" is not a size; write for example 64m or 1g`,
		"type=tmpfs,target=/data,mode=rwx":                      "option mode=rwx: it is not a mode; write for example tmpfs-mode=1777",
		"type=bind,source=srv,target=/data":                     "a bind comes from a path that begins with a slash; write source=/PATH",
		"type=volume,source=/srv,target=/data":                  "source=/srv: it is not the name of a volume; to bind a path write type=bind",
		"type=glob,source=x,target=/data":                       "type glob is not supported; there are bind, volume, image and tmpfs",
		"type=image,target=/data":                               "it does not say which image; write source=IMAGE",
		"type=image,source=x,target=/proc":                      "/proc is the container's own; choose another place",
		"type=volume,source=xx,target=/data,subpath=a":          "option subpath goes with type=image only; mount the whole",
		"type=bind,source=/srv":                                 "it does not say where in the container; write target=/DIR",
		"type=bind,source=/srv,target=/data,size=1m":            "size=1048576 goes with type=tmpfs only; take it out",
		"type=bind,source=/srv,target=/data,frob":               "option frob is not supported; there are type, source",
		"source=db,target=/data,volume-subpath=main":            "option volume-subpath=main is not supported; there are type, source",
		"type=bind,source=/srv,target=/data,ro=maybe":           "option ro=maybe: it is neither true nor false; write ro alone",
		"type=bind,source=/srv,target=/data,nosuid=false":       "option nosuid=false: it is always so; leave it out",
		`type=bind,"source=/a,b",target=/data`:                  "quotes inside are not read; put the whole in quotes",
		"type=bind,source=/run,target=/data":                    "by which it could rule this machine; bind the directory",
	}, func(s string) string { return told(Reader{}.Mount(s)) })
}

func TestDevice(t *testing.T) {
	reads(t, map[string]string{
		"/dev/fuse":                 "{/dev/fuse /dev/fuse false false false}",
		"-/dev/kvm:/dev/x:rwm":      "{/dev/kvm /dev/x true false false}",
		"/dev/sda:rw":               "{/dev/sda /dev/sda false false false}",
		"/dev/sda:mr":               "{/dev/sda /dev/sda false false true}",
		"/dev/sda:ro":               "access ro is not known; write r, w or rw",
		"/etc/passwd":               "it is not a device; write its path",
		"/dev/fuse:/dev/pts/1":      "/dev/pts/1: /dev/pts is the container's own; choose another place: --device=/dev/fuse:/dev/NAME",
		"/dev/fuse:/dev/x:/dev/y:r": "it is not a device; write its path",
	}, func(s string) string {
		d, err := Reader{}.Device(s)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(d)
	})
}

// TestOpen: what systemd fills in later is not judged, the rest is.
func TestOpen(t *testing.T) {
	r := Reader{Open: func(s string) bool { return strings.ContainsAny(s, "%$") }}
	for _, s := range []string{"%h/x:/c:rw", "/srv/%i:$DIR:$HOW", "${ALL}", "data-%i:/data", "/a:/b:${X:-ro}"} {
		if _, err := r.Volume(s); err != nil {
			t.Errorf("%s: %v", s, err)
		}
	}
	for _, s := range []string{"$ALL", "type=bind,source=%h,target=/a", "type=tmpfs,target=$X,size=$Y", "type=volume,source=a%i,target=/a"} {
		if _, _, err := r.Mount(s); err != nil {
			t.Errorf("%s: %v", s, err)
		}
	}
	for _, s := range []string{"/:/x%i", "%h:/proc", "/a:/b%i:frob"} {
		if v, err := r.Volume(s); err == nil {
			t.Errorf("%s: %+v, want an error", s, v)
		}
	}
}

func FuzzValues(f *testing.F) {
	for _, s := range []string{"/a:/b:ro,z", "name:/b", "./a:/b:noexec", "type=bind,src=/a,dst=/b,ro", "type=tmpfs,dst=/b,size=1m", "source=a,target=/b", "-/dev/zero:/dev/x:rwm", "64m", "/dev/../etc/passwd"} {
		f.Add(s)
	}
	sound := func(v Volume) bool {
		return path.IsAbs(v.Target) && (v.Source == "" || v.Name == "") && (v.Name == "" || IsName(v.Name))
	}
	open := Reader{Open: func(string) bool { return true }}
	f.Fuzz(func(t *testing.T, s string) {
		if v, err := (Reader{}).Volume(s); err == nil && !sound(v) {
			t.Errorf("--volume=%q is %+v", s, v)
		}
		if v, m, err := (Reader{}).Mount(s); err == nil && m.Target == "" && !sound(v) {
			t.Errorf("--mount=%q is %+v", s, v)
		}
		if d, err := (Reader{}).Device(s); err == nil && (!strings.HasPrefix(d.Source, "/dev/") || d.Target == "") {
			t.Errorf("--device=%q is %+v", s, d)
		}
		if n, err := ParseSize(s); err == nil && n == 0 {
			t.Errorf("%q is a size of nothing", s)
		}
		open.Volume(s) // whatever is left open, nothing panics
		open.Mount(s)
		open.Device(s)
		open.Tmpfs(s)
	})
}

func TestAddresses(t *testing.T) {
	for s, want := range map[string]bool{
		"1.2.3.4": true, "255.255.255.255": true, "::": true, "::1": true, "fe80::1%eth0": true, "::ffff:1.2.3.4": true,
		"": false, "1.2.3": false, "1.2.3.256": false, "01.2.3.4": false, "a.b.c.d": false, "host": false, "a:b": false, "::x": false,
		"::1%a\nnameserver 6.6.6.6": false, "::1%": false, "fe80::1%eth0 b": false,
	} {
		if IsAddress(s) != want {
			t.Errorf("%q: %v, want %v", s, !want, want)
		}
	}
}

func TestImage(t *testing.T) {
	reads(t, map[string]string{
		"nginx": "", "docker.io/library/nginx:1.27": "", "app.image": "", "oci:/srv/app": "", "docker://quay.io/app": "", "[::1]:5000/app": "",
		"":                        "it is empty; name an image",
		"Nginx":                   "names are lower case; try nginx",
		"nginx:latest:1":          `name part "nginx:latest": letters and digits, joined by ., _, __ or -; name one such as`,
		"https://docker.io/nginx": "it is written without https://; try docker.io/nginx",
		"...":                     `name part "...": letters and digits, joined by ., _, __ or -; name one such as`,
		"--rm":                    `name part "--rm": letters and digits, joined by ., _, __ or -; name one such as`,
		"nginx@sha256:01":         `digest "sha256:01": sha256: is followed by 64 lower-case hexadecimal digits; name one such as`,
	}, func(s string) string {
		if err := (Reader{}).Image(s); err != nil {
			return err.Error()
		}
		return ""
	})
}
