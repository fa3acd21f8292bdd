// Package unit says what a systemd unit file says: its name, its sections and
// keys with their positions, which parts concern placement, and what is wrong
// with it.
//
// A [File] keeps the bytes it was parsed from; nothing is ever re-serialised.
// [File.Options] reads the [X-Cluster] section, which tells the cluster where
// the unit may run, and [File.Resources], [File.Ports], [File.Dependencies] and
// [File.Install] what systemd's own sections say about that. [File.Check] finds
// what systemd would refuse, ignore or misread, by the table in keys.txt of what
// each version of systemd knows. The package does no I/O and reads no clock;
// systemd itself has the last word on everything outside [X-Cluster]. Syntax:
// systemd.syntax(7), systemd.unit(5).
//
// [StorageOf], [RunsOf] and [HostPathsOf] answer detailed questions about one subject of a
// file: its data, the containers in its commands, and the machine's paths in its settings.
//
// A systemd that is newer than the table knows more than it does: for one of those,
// unknown sections, settings and values are warnings.
//
// # Folders
//
//   - option declares the keys of [X-Cluster].
//   - container turns a Quadlet [Container] section into a service.
//   - run, publish read the flags of docker run, and its notation for ports.
//   - bundle keeps the files and programs that travel with a unit.
//   - executable finds the program that a service needs on its machine.
//   - app has what membership in an application changes: names, compose's marks, and surge instances.
//   - confine decides what a deployer's unit may contain.
//   - ingress, network, volume read the keys of these features.
//   - lib has the utilities of all layers, such as backoff and atomic files. Only lib does any I/O.
//
// # The [X-Cluster] section
//
// Values are words, quoted as systemd quotes them; lines of the same key add up,
// and an empty one takes back those before it. The specifiers %n %N %p %P %i %I
// %j %J and %% are expanded. [X-Fleet] and fleet's older names of the keys mean
// the same; what is unknown there is a warning.
//
// [OptionKeys] lists the keys. They stand in one table, in optionkeys.go; package
// unit/option says how to add one.
//
// # What systemd accepts and this package refuses
//
// systemd ignores what it doesn't understand, with a line in its journal that
// nobody reads. Here that is an error: lines without an equals sign, keys before
// any section, sections and keys that no systemd has (or not the target's),
// values that it can't read, empty ones among them where a setting isn't a list,
// and settings that do nothing in a unit of that type. These are refused although
// systemd says nothing, or would act on them:
//   - files without a section, which mask a unit, and of more than 1 MiB,
//   - texts that aren't UTF-8, names that begin with a dot, and those of more than
//     240 bytes, which leave no room for a drop-in's directory,
//   - [Install] sections that systemctl enable would refuse,
//   - conditions that can't be decided, and so always fail,
//   - capabilities and secure bits that don't exist, which it drops,
//   - scheduling classes and socket options that no kernel has, such as IPTTL=0,
//   - what loads and can't be started: TasksMax=0%, a variable as the program,
//     a slice with a name that slices can't have,
//   - swaps without What=, which systemd.swap(5) asks for,
//   - a backslash in Sockets=, which it takes off.
//
// Tests with the tag machine compare all this with a real systemd; functional
// runs them on a lab machine.
package unit
