SELECT sum(sum_error_raised * (error_number IN (1045, 1698))) AS passwords,
  sum(sum_error_raised * (error_number IN (1049, 1129, 1130, 1203, 1820, 1862, 3118, 3159, 3955))) AS logins,
  sum(sum_error_raised * (error_number = 1226)) AS quotas,
  sum(sum_error_raised * (error_number IN (1044, 1142, 1143, 1370))) AS access,
  sum(sum_error_raised * (error_number IN (1021, 1030, 1041, 1114, 1135, 1153, 1197, 1205, 1206, 1290, 1467, 3024,
    1004, 1026, 1034, 1054, 1146, 1194, 1195, 1305, 1449, 1461, 1712, 1792, 1812, 1836, 1877))) AS statements
FROM performance_schema.events_errors_summary_global_by_error
