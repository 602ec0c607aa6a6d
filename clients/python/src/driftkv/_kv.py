# Made from kv.proto by clients/python/generate. Do not edit.
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

_POOL = DescriptorPool()
_POOL.AddSerializedFile(
    b'\n\x13driftkv/v1/kv.proto\x12\ndriftkv.v1"~\n\x0cWatchReques'
    b't\x12(\n\x03get\x18\x01 \x01(\x0b2\x16.driftkv.v1.GetRequestR\x03get\x12\x15\n\x06i'
    b's_map\x18\x02 \x01(\x08R\x05isMap\x12\x14\n\x05since\x18\x03 \x01(\x0cR\x05since\x12\x17\n\x07wait'
    b'_ms\x18\x04 \x01(\rR\x06waitMs"\xa3\x01\n\nWatchReply\x12(\n\x03get\x18\x01 \x01(\x0b2\x14.'
    b'driftkv.v1.GetReplyH\x00R\x03get\x12(\n\x03map\x18\x02 \x01(\x0b2\x14.driftk'
    b'v.v1.MapReplyH\x00R\x03map\x12\x1d\n\nis_changed\x18\x03 \x01(\x08R\tisChan'
    b'ged\x12\x1a\n\x08bookmark\x18\x04 \x01(\x0cR\x08bookmarkB\x06\n\x04read"\r\n\x0bRingR'
    b'equest"\xd6\x02\n\tRingReply\x12\x18\n\x07version\x18\x01 \x01(\x04R\x07version\x12\x1d'
    b'\n\ncluster_id\x18\x02 \x01(\x0cR\tclusterId\x12\x1e\n\npartitions\x18\x03 \x01('
    b'\rR\npartitions\x12-\n\x12replication_factor\x18\x04 \x01(\rR\x11repli'
    b'cationFactor\x12*\n\x05nodes\x18\x05 \x03(\x0b2\x14.driftkv.v1.RingNod'
    b'eR\x05nodes\x12\x16\n\x06owners\x18\x06 \x03(\rR\x06owners\x12\x16\n\x06leader\x18\x07 \x01(\t'
    b'R\x06leader\x12\x1f\n\x0banswered_by\x18\x08 \x01(\tR\nansweredBy\x12\x1c\n\nis_'
    b'cut_off\x18\n \x01(\x08R\x08isCutOff\x12&\n\x0flast_write_wins\x18\t \x03(\t'
    b'R\rlastWriteWins"L\n\x08RingNode\x12\x12\n\x04name\x18\x01 \x01(\tR\x04name\x12'
    b'\x12\n\x04zone\x18\x02 \x01(\tR\x04zone\x12\x18\n\x07address\x18\x03 \x01(\tR\x07address"\x82\x03'
    b'\n\x0bListRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x1f\n\x0ball_buc'
    b'kets\x18\x02 \x01(\x08R\nallBuckets\x12\x1d\n\npage_token\x18\x03 \x01(\x0cR\tpage'
    b'Token\x12\x14\n\x05limit\x18\x04 \x01(\rR\x05limit\x12\x1f\n\x0bwith_values\x18\x05 \x01(\x08'
    b'R\nwithValues\x12\x0c\n\x01r\x18\x06 \x01(\rR\x01r\x12$\n\x0ethis_node_only\x18\x07 \x01'
    b'(\x08R\x0cthisNodeOnly\x12\x16\n\x06prefix\x18\x08 \x01(\x0cR\x06prefix\x12&\n\x0frepl'
    b'y_bytes_max\x18\t \x01(\rR\rreplyBytesMax\x12\x1b\n\twith_maps\x18\n '
    b'\x01(\x08R\x08withMaps\x12\x1d\n\nwith_redis\x18\x0b \x01(\x08R\twithRedis\x124\n\x16'
    b'with_redis_collections\x18\x0c \x01(\x08R\x14withRedisCollectio'
    b'ns"^\n\tListReply\x12)\n\x04keys\x18\x01 \x03(\x0b2\x15.driftkv.v1.Liste'
    b'dKeyR\x04keys\x12&\n\x0fnext_page_token\x18\x02 \x01(\x0cR\rnextPageTok'
    b'en"\x86\x02\n\tListedKey\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18'
    b'\x02 \x01(\x0cR\x03key\x12\x16\n\x06values\x18\x03 \x03(\x0cR\x06values\x12"\n\rexpires_at'
    b'_ms\x18\x04 \x03(\x04R\x0bexpiresAtMs\x12\x15\n\x06is_map\x18\x05 \x01(\x08R\x05isMap\x12+\n'
    b'\x07entries\x18\x06 \x03(\x0b2\x11.driftkv.v1.EntryR\x07entries\x12\x19\n\x08is'
    b'_redis\x18\x07 \x01(\x08R\x07isRedis\x124\n\nredis_type\x18\x08 \x01(\x0e2\x15.drif'
    b'tkv.v1.RedisTypeR\tredisType"D\n\x07Options\x12\x0c\n\x01r\x18\x01 \x01('
    b'\rR\x01r\x12\x0c\n\x01w\x18\x02 \x01(\rR\x01w\x12\x1d\n\ntimeout_ms\x18\x03 \x01(\rR\ttimeoutM'
    b's"\xc4\x02\n\nGetRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18'
    b'\x02 \x01(\x0cR\x03key\x12(\n\x04mode\x18\x03 \x01(\x0e2\x14.driftkv.v1.ReadModeR\x04'
    b'mode\x12-\n\x07options\x18\x04 \x01(\x0b2\x13.driftkv.v1.OptionsR\x07opti'
    b'ons\x12&\n\x0freply_bytes_max\x18\x05 \x01(\rR\rreplyBytesMax\x12\x1c\n\nm'
    b'ax_age_ms\x18\x06 \x01(\rR\x08maxAgeMs\x12\x19\n\x08is_redis\x18\x07 \x01(\x08R\x07isR'
    b'edis\x12\x12\n\x04from\x18\x08 \x01(\x0cR\x04from\x12\x0e\n\x02to\x18\t \x01(\x0cR\x02to\x12\x18\n\x07reve'
    b'rse\x18\n \x01(\x08R\x07reverse\x12\x14\n\x05limit\x18\x0b \x01(\rR\x05limit"b\n\x07Sibl'
    b'ing\x12\x14\n\x05value\x18\x01 \x01(\x0cR\x05value\x12\x1d\n\nrequest_id\x18\x02 \x01(\x0cR\tr'
    b'equestId\x12"\n\rexpires_at_ms\x18\x03 \x01(\x04R\x0bexpiresAtMs"\xea\x01\n'
    b'\x08GetReply\x12/\n\x08siblings\x18\x01 \x03(\x0b2\x13.driftkv.v1.Sibling'
    b'R\x08siblings\x12\x18\n\x07context\x18\x02 \x01(\x0cR\x07context\x120\n\x08achieved'
    b'\x18\x03 \x01(\x0b2\x14.driftkv.v1.AchievedR\x08achieved\x12$\n\x02by\x18\x04 \x01'
    b'(\x0b2\x14.driftkv.v1.AnswererR\x02by\x12%\n\x0elayout_version\x18\x05'
    b' \x01(\x04R\rlayoutVersion\x12\x14\n\x05nodes\x18\x06 \x03(\x06R\x05nodes"\x93\x01\n\x08An'
    b'swerer\x12\x12\n\x04node\x18\x01 \x01(\tR\x04node\x12\x12\n\x04term\x18\x02 \x01(\x04R\x04term\x12\x1b'
    b'\n\tis_leader\x18\x03 \x01(\x08R\x08isLeader\x12\x1b\n\tis_unsafe\x18\x04 \x01(\x08R\x08'
    b'isUnsafe\x12\x1a\n\x06age_ms\x18\x05 \x01(\x04H\x00R\x05ageMs\x88\x01\x01B\t\n\x07_age_ms"'
    b'\x92\x01\n\x08Achieved\x12\x1c\n\tprimaries\x18\x01 \x01(\rR\tprimaries\x12\x1c\n\tfa'
    b'llbacks\x18\x02 \x01(\rR\tfallbacks\x12\x16\n\x06strict\x18\x03 \x01(\x08R\x06strict'
    b'\x12\x1a\n\x08replicas\x18\x04 \x01(\rR\x08replicas\x12\x16\n\x06needed\x18\x05 \x01(\rR\x06ne'
    b'eded"\xda\x02\n\nPutRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03k'
    b'ey\x18\x02 \x01(\x0cR\x03key\x12\x14\n\x05value\x18\x03 \x01(\x0cR\x05value\x12\x18\n\x07context\x18\x04'
    b' \x01(\x0cR\x07context\x12*\n\x06intent\x18\x05 \x01(\x0e2\x12.driftkv.v1.Inten'
    b'tR\x06intent\x12\x1d\n\nrequest_id\x18\x06 \x01(\x0cR\trequestId\x12\x19\n\x08is_r'
    b'etry\x18\x07 \x01(\x08R\x07isRetry\x12-\n\x07options\x18\x08 \x01(\x0b2\x13.driftkv.v'
    b'1.OptionsR\x07options\x12\x1a\n\x06ttl_ms\x18\t \x01(\x04H\x00R\x05ttlMs\x88\x01\x01\x12\x1b'
    b'\n\tis_import\x18\n \x01(\x08R\x08isImport\x12\x19\n\x08wait_for\x18\x0b \x03(\tR\x07w'
    b'aitForB\t\n\x07_ttl_ms"\x83\x02\n\rDeleteRequest\x12\x16\n\x06bucket\x18\x01 '
    b'\x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12\x18\n\x07context\x18\x03 \x01(\x0cR\x07'
    b'context\x12*\n\x06intent\x18\x04 \x01(\x0e2\x12.driftkv.v1.IntentR\x06int'
    b'ent\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12\x19\n\x08is_retry\x18\x06'
    b' \x01(\x08R\x07isRetry\x12-\n\x07options\x18\x07 \x01(\x0b2\x13.driftkv.v1.Opti'
    b'onsR\x07options\x12\x19\n\x08wait_for\x18\x08 \x03(\tR\x07waitFor"\x95\x02\n\x08PutR'
    b'eply\x12\x18\n\x07context\x18\x01 \x01(\x0cR\x07context\x12\x1a\n\x08siblings\x18\x02 \x01(\r'
    b'R\x08siblings\x120\n\x08achieved\x18\x03 \x01(\x0b2\x14.driftkv.v1.Achiev'
    b'edR\x08achieved\x12\x1f\n\x0bwas_applied\x18\x04 \x01(\x08R\nwasApplied\x12\x1d\n'
    b'\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12$\n\x02by\x18\x06 \x01(\x0b2\x14.drift'
    b'kv.v1.AnswererR\x02by\x12%\n\x0elayout_version\x18\x07 \x01(\x04R\rlayo'
    b'utVersion\x12\x14\n\x05nodes\x18\x08 \x03(\x06R\x05nodes"\xd7\x02\n\rUpdateReques'
    b't\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12,\n\x07c'
    b'hanges\x18\x03 \x03(\x0b2\x12.driftkv.v1.ChangeR\x07changes\x12\x14\n\x05cle'
    b'ar\x18\x04 \x01(\x08R\x05clear\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12\x19'
    b'\n\x08is_retry\x18\x06 \x01(\x08R\x07isRetry\x12-\n\x07options\x18\x07 \x01(\x0b2\x13.dri'
    b'ftkv.v1.OptionsR\x07options\x12\x1a\n\x06ttl_ms\x18\x08 \x01(\x04H\x00R\x05ttlM'
    b's\x88\x01\x01\x12-\n\x05redis\x18\t \x01(\x0b2\x17.driftkv.v1.RedisImportR\x05re'
    b'dis\x12\x19\n\x08wait_for\x18\n \x03(\tR\x07waitForB\t\n\x07_ttl_ms"\xc1\x01\n\x0bRe'
    b'disImport\x12)\n\x04type\x18\x01 \x01(\x0e2\x15.driftkv.v1.RedisTypeR\x04'
    b'type\x12+\n\x07entries\x18\x02 \x03(\x0b2\x11.driftkv.v1.EntryR\x07entrie'
    b's\x12"\n\rexpires_at_ms\x18\x03 \x01(\x04R\x0bexpiresAtMs\x12\x1e\n\noverwri'
    b'tes\x18\x04 \x01(\x08R\noverwrites\x12\x16\n\x06offset\x18\x05 \x01(\rR\x06offset"\x9a\x01'
    b'\n\x06Change\x12\x12\n\x04name\x18\x01 \x01(\x0cR\x04name\x12\x12\n\x03put\x18\x02 \x01(\x0cH\x00R\x03put'
    b'\x12\x12\n\x03add\x18\x03 \x01(\x12H\x00R\x03add\x12\x18\n\x06remove\x18\x04 \x01(\x08H\x00R\x06remove\x122'
    b'\n\x08imported\x18\x05 \x01(\x0b2\x14.driftkv.v1.ImportedH\x00R\x08import'
    b'edB\x06\n\x04what"b\n\x08Imported\x12\x16\n\x05value\x18\x01 \x01(\x0cH\x00R\x05value\x12\x16'
    b'\n\x05count\x18\x02 \x01(\x12H\x00R\x05count\x12\x1e\n\noverwrites\x18\x03 \x01(\x08R\nover'
    b'writesB\x06\n\x04what"w\n\x05Entry\x12\x12\n\x04name\x18\x01 \x01(\x0cR\x04name\x12\x16\n\x05v'
    b'alue\x18\x02 \x01(\x0cH\x00R\x05value\x12\x16\n\x05count\x18\x03 \x01(\x12H\x00R\x05count\x12"\n\re'
    b'xpires_at_ms\x18\x04 \x01(\x04R\x0bexpiresAtMsB\x06\n\x04what"\xf1\x02\n\x08MapR'
    b'eply\x12+\n\x07entries\x18\x01 \x03(\x0b2\x11.driftkv.v1.EntryR\x07entrie'
    b's\x120\n\x08achieved\x18\x02 \x01(\x0b2\x14.driftkv.v1.AchievedR\x08achie'
    b'ved\x12$\n\x02by\x18\x03 \x01(\x0b2\x14.driftkv.v1.AnswererR\x02by\x12\x1f\n\x0bwas'
    b'_applied\x18\x04 \x01(\x08R\nwasApplied\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\t'
    b'requestId\x12%\n\x0elayout_version\x18\x06 \x01(\x04R\rlayoutVersion'
    b'\x12\x14\n\x05nodes\x18\x07 \x03(\x06R\x05nodes\x124\n\nredis_type\x18\x08 \x01(\x0e2\x15.dri'
    b'ftkv.v1.RedisTypeR\tredisType\x12\x19\n\x08was_kept\x18\t \x01(\x08R\x07'
    b'wasKept\x12\x12\n\x04next\x18\n \x01(\x0cR\x04next"\xd8\x02\n\x0eSessionRequest\x12\x0e'
    b'\n\x02id\x18\x01 \x01(\x04R\x02id\x12*\n\x03get\x18\x02 \x01(\x0b2\x16.driftkv.v1.GetRequ'
    b'estH\x00R\x03get\x12*\n\x03put\x18\x03 \x01(\x0b2\x16.driftkv.v1.PutRequestH'
    b'\x00R\x03put\x123\n\x06delete\x18\x04 \x01(\x0b2\x19.driftkv.v1.DeleteReques'
    b'tH\x00R\x06delete\x123\n\x06update\x18\x07 \x01(\x0b2\x19.driftkv.v1.UpdateR'
    b'equestH\x00R\x06update\x121\n\x07get_map\x18\x08 \x01(\x0b2\x16.driftkv.v1.G'
    b'etRequestH\x00R\x06getMap\x12 \n\x0btraceparent\x18\x05 \x01(\tR\x0btracep'
    b'arent\x12\x14\n\x05token\x18\x06 \x01(\tR\x05tokenB\t\n\x07request"\xd0\x01\n\x0cSessi'
    b'onReply\x12\x0e\n\x02id\x18\x01 \x01(\x04R\x02id\x12(\n\x03get\x18\x02 \x01(\x0b2\x14.driftkv.v'
    b'1.GetReplyH\x00R\x03get\x12(\n\x03put\x18\x03 \x01(\x0b2\x14.driftkv.v1.PutR'
    b'eplyH\x00R\x03put\x12)\n\x05error\x18\x04 \x01(\x0b2\x11.driftkv.v1.ErrorH\x00R'
    b'\x05error\x12(\n\x03map\x18\x05 \x01(\x0b2\x14.driftkv.v1.MapReplyH\x00R\x03map'
    b'B\x07\n\x05reply"\xd7\x01\n\x05Error\x12)\n\x04code\x18\x01 \x01(\x0e2\x15.driftkv.v1.E'
    b'rrorCodeR\x04code\x12\x18\n\x07message\x18\x02 \x01(\tR\x07message\x12\x16\n\x06need'
    b'ed\x18\x03 \x01(\rR\x06needed\x12\x10\n\x03got\x18\x04 \x01(\rR\x03got\x12#\n\rmaybe_appl'
    b'ied\x18\x05 \x01(\x08R\x0cmaybeApplied\x12\x1c\n\tprimaries\x18\x06 \x01(\rR\tprim'
    b'aries\x12\x1c\n\tfallbacks\x18\x07 \x01(\rR\tfallbacks*\x97\x01\n\tRedisTyp'
    b'e\x12\x1a\n\x16REDIS_TYPE_UNSPECIFIED\x10\x00\x12\x15\n\x11REDIS_TYPE_STRI'
    b'NG\x10\x01\x12\x13\n\x0fREDIS_TYPE_HASH\x10\x02\x12\x12\n\x0eREDIS_TYPE_SET\x10\x03\x12\x13\n'
    b'\x0fREDIS_TYPE_LIST\x10\x04\x12\x19\n\x15REDIS_TYPE_SORTED_SET\x10\x05*W\n'
    b'\x08ReadMode\x12\x16\n\x12READ_MODE_EVENTUAL\x10\x00\x12\x17\n\x13READ_MODE_M'
    b'ONOTONIC\x10\x01\x12\x1a\n\x16READ_MODE_LINEARIZABLE\x10\x02*k\n\x06Intent'
    b'\x12\x17\n\x13INTENT_WITH_CONTEXT\x10\x00\x12\x16\n\x12INTENT_ADD_SIBLING\x10'
    b'\x01\x12\x16\n\x12INTENT_CREATE_ONLY\x10\x02\x12\x18\n\x14INTENT_OVERWRITE_AL'
    b'L\x10\x03*\xc6\x04\n\tErrorCode\x12\x1a\n\x16ERROR_CODE_UNSPECIFIED\x10\x00\x12!\n'
    b'\x1dERROR_CODE_QUORUM_NOT_REACHED\x10\x01\x12 \n\x1cERROR_CODE_D'
    b'EADLINE_EXCEEDED\x10\x02\x12\x19\n\x15ERROR_CODE_OVERLOADED\x10\x03\x12\x1f\n'
    b'\x1bERROR_CODE_INVALID_ARGUMENT\x10\x04\x12\x18\n\x14ERROR_CODE_TOO'
    b'_LARGE\x10\x05\x12\x1a\n\x16ERROR_CODE_BAD_CONTEXT\x10\x06\x12 \n\x1cERROR_CO'
    b'DE_TOO_MANY_SIBLINGS\x10\x07\x12\x1d\n\x19ERROR_CODE_ALREADY_EXI'
    b'STS\x10\x08\x12\x18\n\x14ERROR_CODE_NOT_READY\x10\t\x12\x1e\n\x1aERROR_CODE_NO'
    b'T_RESPONSIBLE\x10\n\x12\x1c\n\x18ERROR_CODE_SHUTTING_DOWN\x10\x0b\x12\x18\n'
    b'\x14ERROR_CODE_DISK_FULL\x10\x0c\x12\x1e\n\x1aERROR_CODE_REPLY_TOO_'
    b'LARGE\x10\r\x12 \n\x1cERROR_CODE_REQUEST_ID_REUSED\x10\x0e\x12\x17\n\x13ERR'
    b'OR_CODE_CONFLICT\x10\x0f\x12\x16\n\x12ERROR_CODE_TOO_OLD\x10\x10\x12\x1e\n\x1aER'
    b'ROR_CODE_UNAUTHENTICATED\x10\x11\x12 \n\x1cERROR_CODE_PERMISS'
    b'ION_DENIED\x10\x122\x8f\x04\n\x02Kv\x123\n\x03Get\x12\x16.driftkv.v1.GetReque'
    b'st\x1a\x14.driftkv.v1.GetReply\x123\n\x03Put\x12\x16.driftkv.v1.Put'
    b'Request\x1a\x14.driftkv.v1.PutReply\x129\n\x06Delete\x12\x19.driftk'
    b'v.v1.DeleteRequest\x1a\x14.driftkv.v1.PutReply\x12C\n\x07Sess'
    b'ion\x12\x1a.driftkv.v1.SessionRequest\x1a\x18.driftkv.v1.Ses'
    b'sionReply(\x010\x01\x126\n\x04List\x12\x17.driftkv.v1.ListRequest\x1a\x15'
    b'.driftkv.v1.ListReply\x129\n\x06Update\x12\x19.driftkv.v1.Upd'
    b'ateRequest\x1a\x14.driftkv.v1.MapReply\x126\n\x06GetMap\x12\x16.dri'
    b'ftkv.v1.GetRequest\x1a\x14.driftkv.v1.MapReply\x129\n\x07GetR'
    b'ing\x12\x17.driftkv.v1.RingRequest\x1a\x15.driftkv.v1.RingRe'
    b'ply\x129\n\x05Watch\x12\x18.driftkv.v1.WatchRequest\x1a\x16.driftkv'
    b'.v1.WatchReplyB\x1eZ\x1cdriftkv.io/driftkv/driftkvv1b\x06'
    b'proto3'
)
DESCRIPTOR = _POOL.FindFileByName('driftkv/v1/kv.proto')

REDIS_TYPE_UNSPECIFIED = 0
REDIS_TYPE_STRING = 1
REDIS_TYPE_HASH = 2
REDIS_TYPE_SET = 3
REDIS_TYPE_LIST = 4
REDIS_TYPE_SORTED_SET = 5
READ_MODE_EVENTUAL = 0
READ_MODE_MONOTONIC = 1
READ_MODE_LINEARIZABLE = 2
INTENT_WITH_CONTEXT = 0
INTENT_ADD_SIBLING = 1
INTENT_CREATE_ONLY = 2
INTENT_OVERWRITE_ALL = 3
ERROR_CODE_UNSPECIFIED = 0
ERROR_CODE_QUORUM_NOT_REACHED = 1
ERROR_CODE_DEADLINE_EXCEEDED = 2
ERROR_CODE_OVERLOADED = 3
ERROR_CODE_INVALID_ARGUMENT = 4
ERROR_CODE_TOO_LARGE = 5
ERROR_CODE_BAD_CONTEXT = 6
ERROR_CODE_TOO_MANY_SIBLINGS = 7
ERROR_CODE_ALREADY_EXISTS = 8
ERROR_CODE_NOT_READY = 9
ERROR_CODE_NOT_RESPONSIBLE = 10
ERROR_CODE_SHUTTING_DOWN = 11
ERROR_CODE_DISK_FULL = 12
ERROR_CODE_REPLY_TOO_LARGE = 13
ERROR_CODE_REQUEST_ID_REUSED = 14
ERROR_CODE_CONFLICT = 15
ERROR_CODE_TOO_OLD = 16
ERROR_CODE_UNAUTHENTICATED = 17
ERROR_CODE_PERMISSION_DENIED = 18

WatchRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['WatchRequest'])
WatchReply = GetMessageClass(DESCRIPTOR.message_types_by_name['WatchReply'])
RingRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['RingRequest'])
RingReply = GetMessageClass(DESCRIPTOR.message_types_by_name['RingReply'])
RingNode = GetMessageClass(DESCRIPTOR.message_types_by_name['RingNode'])
ListRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['ListRequest'])
ListReply = GetMessageClass(DESCRIPTOR.message_types_by_name['ListReply'])
ListedKey = GetMessageClass(DESCRIPTOR.message_types_by_name['ListedKey'])
Options = GetMessageClass(DESCRIPTOR.message_types_by_name['Options'])
GetRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['GetRequest'])
Sibling = GetMessageClass(DESCRIPTOR.message_types_by_name['Sibling'])
GetReply = GetMessageClass(DESCRIPTOR.message_types_by_name['GetReply'])
Answerer = GetMessageClass(DESCRIPTOR.message_types_by_name['Answerer'])
Achieved = GetMessageClass(DESCRIPTOR.message_types_by_name['Achieved'])
PutRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['PutRequest'])
DeleteRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['DeleteRequest'])
PutReply = GetMessageClass(DESCRIPTOR.message_types_by_name['PutReply'])
UpdateRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['UpdateRequest'])
RedisImport = GetMessageClass(DESCRIPTOR.message_types_by_name['RedisImport'])
Change = GetMessageClass(DESCRIPTOR.message_types_by_name['Change'])
Imported = GetMessageClass(DESCRIPTOR.message_types_by_name['Imported'])
Entry = GetMessageClass(DESCRIPTOR.message_types_by_name['Entry'])
MapReply = GetMessageClass(DESCRIPTOR.message_types_by_name['MapReply'])
SessionRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['SessionRequest'])
SessionReply = GetMessageClass(DESCRIPTOR.message_types_by_name['SessionReply'])
Error = GetMessageClass(DESCRIPTOR.message_types_by_name['Error'])
