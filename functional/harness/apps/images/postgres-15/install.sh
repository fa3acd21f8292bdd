packages gosu postgresql-common
echo 'create_main_cluster = false' >>/etc/postgresql-common/createcluster.conf
packages postgresql
ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/
rm -rf /usr/lib/*/libLLVM* /usr/lib/*/libz3* /usr/lib/postgresql/*/lib/llvmjit* /usr/lib/postgresql/*/lib/bitcode
