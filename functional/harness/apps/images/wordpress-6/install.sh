packages apache2 libapache2-mod-php php-xml wordpress wordpress-theme-twentytwentythree curl
find -L /usr/share/wordpress -type l -delete
cp -rL /usr/share/wordpress /usr/src/wordpress
rm -rf /usr/share/wordpress /usr/src/wordpress/wp-config.php /usr/src/wordpress/.htaccess /var/www/html/*
chown -R www-data: /usr/src/wordpress /var/www/html
ln -sf /dev/stderr /var/log/apache2/error.log
ln -sf /dev/stdout /var/log/apache2/access.log
printf '%s\n' '#!/bin/sh' '. /etc/apache2/envvars' 'rm -f "$APACHE_PID_FILE"' 'exec apache2 -DFOREGROUND' \
	>/usr/local/bin/apache2-foreground
chmod 755 /usr/local/bin/apache2-foreground
