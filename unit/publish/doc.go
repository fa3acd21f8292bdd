// Package publish reads how docker writes ports: the values of --publish and
// --expose. nsrun reads them at a container's start and packages unit and
// unit/container in a unit's file, in the same way. It imports almost nothing, to keep nsrun
// fast, and looks at no machine.
package publish
