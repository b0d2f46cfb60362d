-- A dump of a journal that the code of release 0.4 wrote. test_resumption.py has the two buckets. Never edit it.
PRAGMA user_version = 1;
BEGIN TRANSACTION;
CREATE TABLE facts (bucket TEXT, name TEXT, value TEXT, PRIMARY KEY (bucket, name)) WITHOUT ROWID;
INSERT INTO "facts" VALUES('bucket','source','bucket');
CREATE TABLE listed (
    side INTEGER, key TEXT, position INTEGER, id TEXT, etag TEXT, size_bytes INTEGER, ticks INTEGER, is_latest INTEGER,
    PRIMARY KEY (key, side, position)
) WITHOUT ROWID;
INSERT INTO "listed" VALUES(0,'stored',0,'c','y',1,3,1);
INSERT INTO "listed" VALUES(0,'stored',1,'b','x',1,2,0);
INSERT INTO "listed" VALUES(0,'stored',2,'a','x',1,1,0);
CREATE TABLE records (
    number INTEGER PRIMARY KEY AUTOINCREMENT,
    bucket TEXT, key TEXT, source_id TEXT, identity TEXT, destination_id TEXT,
    etag TEXT, attributes TEXT, lost TEXT, is_complete INTEGER
);
INSERT INTO "records" VALUES(1,'bucket','beside-equal','b','b','','x','{}','',1);
INSERT INTO "records" VALUES(2,'bucket','marker','a','a','2','x','{}','',1);
INSERT INTO "records" VALUES(3,'bucket','marker','b','b','','delete marker','{}','',1);
INSERT INTO "records" VALUES(4,'bucket','never-arrived','a','a','4','x','{}','',1);
INSERT INTO "records" VALUES(5,'bucket','never-arrived','b','b','','x','{}','',1);
INSERT INTO "records" VALUES(6,'bucket','replaced','null','null x 1 1','null','x','{}','',1);
INSERT INTO "records" VALUES(7,'bucket','replaced','null','null y 1 1','','y','{}','',1);
INSERT INTO "records" VALUES(8,'bucket','retried','a','a','','x','{}','',1);
INSERT INTO "records" VALUES(9,'bucket','retried','a','a','','x','{}','',1);
INSERT INTO "records" VALUES(10,'bucket','stored','a','a','6','x','{}','',1);
INSERT INTO "records" VALUES(11,'bucket','stored','b','b','','x','{}','',1);
CREATE TABLE work (key TEXT PRIMARY KEY) WITHOUT ROWID;
INSERT INTO "work" VALUES('stored');
CREATE INDEX records_by_key ON records (bucket, key);
DELETE FROM "sqlite_sequence";
INSERT INTO "sqlite_sequence" VALUES('records',11);
COMMIT;
