// Package journalcmd has the commands that read the machines' journals: journal and events.
package journalcmd
