package popularimages

// PGShop is the image of the example shops: PostgreSQL and PHP, without a command.
func PGShop() Recipe { return Recipe{Name: "pgshop", Steps: pgshopSteps, Only: "/only"} }

// pgshopSteps leave Debian's PostgreSQL and PHP in one image, with no more than they need.
// PostgreSQL is only unpacked: installing it would add Perl and LLVM, and initialize a database.
const pgshopSteps = `version=$(apt-cache depends postgresql | sed -n 's/.*Depends: postgresql-//p')
debs="postgresql-$version postgresql-client-$version"
packages php-cli php-pgsql busybox-static $(apt-cache depends $debs | awk '$1 == "Depends:" && $2 ~ /^lib/ && $2 !~ /llvm/ { print $2 }')
cd /tmp
apt-get download $debs
for deb in *.deb; do dpkg-deb -x $deb /; done
useradd --system postgres
pg=/usr/lib/postgresql/$version
programs="/bin/sh /usr/bin/php /usr/bin/setpriv $(php -r 'echo PHP_EXTENSION_DIR;')/pgsql.so $pg/lib/plpgsql.so $pg/lib/dict_snowball.so"
mkdir -p /only/usr/local/bin /only/var/lib/postgresql/data /only/tmp
chmod 1777 /only/tmp
for name in postgres initdb psql pg_isready; do
	programs="$programs $pg/bin/$name"
	ln -s $pg/bin/$name /only/usr/local/bin
done
cp -rL --parents /etc/passwd /etc/group /bin/busybox /usr/share/postgresql /usr/share/zoneinfo/UTC $programs $(ldd $programs | grep -o '/[^ ]* ' | sort -u) /only`
